//! The files of commits in the store, by their digests: `/regrow/files/<deploy>/<digest>/<part>`.
//!
//! Part `0000` is written last, so a file that has it is complete. Encrypted files are stored encrypted.

use crate::client::FileError;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use regrow_model::app::Tree;
use regrow_model::key::FILES;
use regrow_model::{Digest, Key, Name, Revision};
use regrow_store::{
    Compare, CompareOp, CompareTarget, DeleteRangeRequest, Op, PutRequest, RangeRequest, Store, TxnRequest,
};
use std::collections::{BTreeMap, BTreeSet};

/// Bytes of a part. Two of them fit one etcd request of 1.5 MiB.
const PART_BYTES: usize = 512 << 10;
/// Operations of a transaction; etcd takes 128.
const OPS_MAX: usize = 100;
/// Files that are read at the same time.
const READS_AT_ONCE: usize = 16;

/// The files of one deploy.
pub struct FileStore<'a> {
    pub(super) store: &'a dyn Store,
    pub(super) deploy: &'a Name,
}

/// The deploys that have files in the store. It reads one key of each.
pub(super) async fn deploys_with_files(store: &dyn Store) -> Result<Vec<Name>, FileError> {
    let mut request = RangeRequest { keys_only: true, limit: 1, skip_count: true, ..RangeRequest::prefix(FILES) };
    let mut names = Vec::new();
    while let Some(found) = store.range(request.clone()).await?.kvs.pop() {
        let name = found.key[FILES.len()..].split(|byte| *byte == b'/').next().unwrap_or_default();
        names.extend(Name::new(&String::from_utf8_lossy(name)).ok());
        // `0` is the byte after `/`.
        request.key = [FILES.as_bytes(), name, b"0"].concat().into();
    }
    Ok(names)
}

impl FileStore<'_> {
    /// Writes a tree, and those of its `contents` that the store does not have.
    pub async fn put(&self, tree: &Tree, mut contents: Vec<Vec<u8>>) -> Result<(), FileError> {
        let stored = self.list().await?;
        let all = tree.contents().chain([Digest::of_json(tree)]);
        let mut missing: BTreeSet<Digest> = all.filter(|digest| stored.get(digest) != Some(&true)).collect();
        contents.push(serde_json::to_vec(tree).expect("model types always serialise"));
        let mut batch = Vec::new();
        let mut bytes = 0;
        for content in contents.into_iter().map(Bytes::from) {
            let digest = Digest::of([&*content]);
            if !missing.remove(&digest) {
                continue;
            }
            for number in (0..=content.len() / PART_BYTES).rev() {
                let part = content.slice(number * PART_BYTES..content.len().min((number + 1) * PART_BYTES));
                bytes += part.len();
                batch.push(Op::Put(PutRequest::new(self.key(digest, number), part)));
                if batch.len() == OPS_MAX || bytes >= PART_BYTES {
                    self.commit(None, std::mem::take(&mut batch)).await?;
                    bytes = 0;
                }
            }
        }
        self.commit(None, batch).await.map(drop)
    }

    pub(super) async fn tree(&self, id: Digest) -> Result<Tree, FileError> {
        serde_json::from_slice(&self.get(id).await?).map_err(|_| FileError::Missing(id))
    }

    pub(super) async fn get_all(&self, digests: BTreeSet<Digest>) -> Result<BTreeMap<Digest, Vec<u8>>, FileError> {
        let reads = stream::iter(digests).map(|digest| async move { Ok((digest, self.get(digest).await?)) });
        reads.buffer_unordered(READS_AT_ONCE).try_collect().await
    }

    /// Removes the files that none of `trees` has. Returns `false` if the deploy's state is no longer that of `revision`:
    /// a newer release may need them.
    pub(super) async fn keep_only(&self, trees: &BTreeSet<Digest>, revision: Revision) -> Result<bool, FileError> {
        let mut unused = self.list().await?;
        for id in trees {
            self.tree(*id).await?.contents().chain([*id]).for_each(|digest| _ = unused.remove(&digest));
        }
        let delete = |digest| Op::DeleteRange(DeleteRangeRequest::prefix(format!("{}{digest}/", self.prefix())));
        for batch in unused.into_keys().map(delete).collect::<Vec<_>>().chunks(OPS_MAX) {
            if !self.commit(Some(revision), batch.to_vec()).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Removes all files of a deploy that is gone.
    pub(super) async fn remove_all(&self) -> Result<(), FileError> {
        self.commit(Some(Revision::ZERO), vec![Op::DeleteRange(DeleteRangeRequest::prefix(self.prefix()))])
            .await
            .map(drop)
    }

    async fn get(&self, digest: Digest) -> Result<Vec<u8>, FileError> {
        let mut content = Vec::new();
        for number in 0.. {
            let part = self.store.range(RangeRequest::key(self.key(digest, number))).await?.kvs.pop();
            let part = part.ok_or(FileError::Missing(digest))?.value;
            content.extend_from_slice(&part);
            if part.len() < PART_BYTES {
                break;
            }
        }
        if Digest::of([content.as_slice()]) == digest { Ok(content) } else { Err(FileError::Missing(digest)) }
    }

    /// Each file, and whether it is complete.
    async fn list(&self) -> Result<BTreeMap<Digest, bool>, FileError> {
        let prefix = self.prefix();
        let mut all = BTreeMap::new();
        for found in
            self.store.range(RangeRequest { keys_only: true, ..RangeRequest::prefix(prefix.clone()) }).await?.kvs
        {
            let key = String::from_utf8_lossy(&found.key[prefix.len()..]);
            if let Some((digest, part)) =
                key.split_once('/').and_then(|(digest, part)| Some((Digest::parse(digest)?, part)))
            {
                *all.entry(digest).or_default() |= part == "0000";
            }
        }
        Ok(all)
    }

    /// `state`: only if the deploy's state was last written at this revision.
    async fn commit(&self, state: Option<Revision>, success: Vec<Op>) -> Result<bool, FileError> {
        let unchanged = state.map(|revision| {
            let target = CompareTarget::ModRevision(regrow_store::Revision(revision.0));
            Compare::new(Key::App(self.deploy.clone()).to_string(), CompareOp::Equal, target)
        });
        Ok(self
            .store
            .txn(TxnRequest { compare: Vec::from_iter(unchanged), success, failure: Vec::new() })
            .await?
            .succeeded)
    }

    fn prefix(&self) -> String {
        format!("{FILES}{}/", self.deploy)
    }

    fn key(&self, digest: Digest, part: usize) -> String {
        format!("{}{digest}/{part:04}", self.prefix())
    }
}
