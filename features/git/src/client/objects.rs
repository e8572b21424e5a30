//! Reads a folder of a commit from git's objects. Source: git-ls-tree(1) and git-cat-file(1), "OUTPUT".

use super::{GitError, Mirror};
use regrow_app::client::blobs::check_room;
use regrow_model::app::{CommitFile, CommitFiles, ReleaseId as CommitId};
use regrow_model::limits::{TREE_BYTES_MAX, TREE_FILES_MAX, UPLOAD_FILES_MAX};
use std::path::Path;

const SUBMODULE: &str = "160000";
const LINK: &str = "120000";
const EXECUTABLE: &str = "100755";

/// A line of `git ls-tree --long`.
struct Listed<'a> {
    mode: &'a str,
    id: &'a str,
    size: usize,
    path: &'a str,
}

impl Mirror {
    /// All files in a folder of a commit; none if it has no such folder. Limits are checked before any file is read.
    pub(crate) async fn files(&self, commit: &CommitId, folder: &str) -> Result<CommitFiles, GitError> {
        let (listing, prefix) = self.listing(commit, folder).await?;
        let listed = parse(&listing, &prefix)?;
        check_size(&listed, &prefix)?;
        let ids: String = listed.iter().flat_map(|file| [file.id, "\n"]).collect();
        let output = self.run(&["cat-file", "--batch", "--buffer"], ids.as_bytes()).await.map_err(GitError::damaged)?;
        let mut rest = output.as_slice();
        let mut files = CommitFiles::new();
        for Listed { mode, id, size, path } in listed {
            let object = rest
                .strip_prefix(format!("{id} blob {size}\n").as_bytes())
                .and_then(|object| object.split_at_checked(size + 1));
            let (content, after) = object.ok_or_else(|| GitError::Unreadable(path.to_owned()).damaged())?;
            rest = after;
            let file = match mode {
                LINK => CommitFile::Link(String::from_utf8_lossy(&content[..size]).into_owned()),
                _ => CommitFile::File { content: content[..size].to_vec(), executable: mode == EXECUTABLE },
            };
            files.insert(path.to_owned(), file);
        }
        Ok(files)
    }

    /// Writes a folder of a commit as a tar archive, and returns the paths of its files.
    pub(crate) async fn export(
        &self,
        commit: &CommitId,
        folder: &str,
        archive: &Path,
    ) -> Result<Vec<String>, GitError> {
        let (listing, prefix) = self.listing(commit, folder).await?;
        let listed = parse(&listing, &prefix)?;
        if !(1..=UPLOAD_FILES_MAX).contains(&listed.len()) {
            let count = listed.len();
            return Err(GitError::FileCount { folder: prefix, files: count });
        }
        // The archive or its files, the copy that is built, and the blobs.
        let bytes: u64 = listed.iter().map(|file| 3 * file.size as u64).sum();
        let room = check_room(archive.parent().unwrap_or(archive), bytes);
        room.map_err(GitError::NoRoom)?;
        let output = format!("--output={}", archive.display());
        let tree = format!("{}:{folder}", commit.as_str());
        self.run(&["archive", "--format=tar", &output, &tree], &[]).await.map_err(GitError::damaged)?;
        Ok(listed.iter().map(|file| file.path.to_owned()).collect())
    }

    /// The output of `git ls-tree`, and the start of each path in it.
    async fn listing(&self, commit: &CommitId, folder: &str) -> Result<(Vec<u8>, String), GitError> {
        let prefix = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        let mut arguments = vec!["--literal-pathspecs", "ls-tree", "-r", "-z", "--long", commit.as_str(), "--"];
        arguments.extend(Some(prefix.as_str()).filter(|prefix| !prefix.is_empty()));
        Ok((self.run(&arguments, &[]).await.map_err(GitError::damaged)?, prefix))
    }
}

fn parse<'a>(listing: &'a [u8], prefix: &str) -> Result<Vec<Listed<'a>>, GitError> {
    let mut all = Vec::new();
    for line in listing.split(|byte| *byte == 0).filter(|line| !line.is_empty()) {
        let Some(file) = std::str::from_utf8(line).ok().and_then(|line| listed(line, prefix)) else {
            let line = String::from_utf8_lossy(line);
            return Err(GitError::FileName(line.rsplit('\t').next().unwrap_or_default().to_owned()));
        };
        if file.mode == SUBMODULE {
            return Err(GitError::Submodule(file.path.to_owned()));
        }
        all.push(file);
    }
    Ok(all)
}

fn check_size(all: &[Listed<'_>], prefix: &str) -> Result<(), GitError> {
    let bytes: usize = all.iter().map(|file| file.size).sum();
    if all.len() > TREE_FILES_MAX || bytes > TREE_BYTES_MAX {
        return Err(GitError::TooLarge { folder: prefix.to_owned(), files: all.len(), bytes });
    }
    Ok(())
}

fn listed<'a>(line: &'a str, prefix: &str) -> Option<Listed<'a>> {
    let (fields, path) = line.split_once('\t')?;
    let mut fields = fields.split_whitespace();
    let mode = fields.next()?;
    let id = fields.nth(1)?;
    let size = fields.next()?;
    Some(Listed { mode, id, size: size.parse().unwrap_or(0), path: path.trim_prefix(prefix) })
}
