//! The fields of Bazel's messages that name blobs. Source: `build/bazel/remote/execution/v2/remote_execution.proto`.

use super::Sha256;
use prost::Message;

/// The result of an action: the blobs that it made.
#[derive(Clone, PartialEq, Message)]
pub struct ActionResult {
    #[prost(message, repeated, tag = "2")]
    output_files: Vec<File>,
    #[prost(message, repeated, tag = "3")]
    output_directories: Vec<OutputDirectory>,
    #[prost(message, optional, tag = "6")]
    stdout_digest: Option<Digest>,
    #[prost(message, optional, tag = "8")]
    stderr_digest: Option<Digest>,
}

/// `OutputFile` and `FileNode` begin alike.
#[derive(Clone, PartialEq, Message)]
struct File {
    #[prost(string, tag = "1")]
    path: String,
    #[prost(message, optional, tag = "2")]
    digest: Option<Digest>,
}

#[derive(Clone, PartialEq, Message)]
struct OutputDirectory {
    #[prost(message, optional, tag = "3")]
    tree_digest: Option<Digest>,
}

#[derive(Clone, PartialEq, Message)]
struct Tree {
    #[prost(message, optional, tag = "1")]
    root: Option<Directory>,
    #[prost(message, repeated, tag = "2")]
    children: Vec<Directory>,
}

#[derive(Clone, PartialEq, Message)]
struct Directory {
    #[prost(message, repeated, tag = "1")]
    files: Vec<File>,
}

#[derive(Clone, PartialEq, Message)]
struct Digest {
    #[prost(string, tag = "1")]
    hash: String,
    #[prost(uint64, tag = "2")]
    size_bytes: u64,
}

impl ActionResult {
    /// Largest encoded result, in bytes.
    pub const BYTES_MAX: usize = 16 << 20;

    /// A result with one output file.
    pub fn with_file(path: &str, blob: &Sha256, size_bytes: u64) -> ActionResult {
        let file = File { path: path.to_owned(), digest: Some(Digest { hash: blob.to_string(), size_bytes }) };
        ActionResult { output_files: vec![file], ..ActionResult::default() }
    }

    /// `None`: the bytes are not a result.
    pub fn read(bytes: &[u8]) -> Option<ActionResult> {
        ActionResult::decode(bytes).ok()
    }

    /// The result as it is stored and sent.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    /// The blob of an output file.
    pub fn file(&self, path: &str) -> Option<Sha256> {
        Sha256::parse(&self.output_files.iter().find(|file| file.path == path)?.digest.as_ref()?.hash)
    }

    /// All blobs that it needs. `read` gives the blobs that list folders. `None`: one of these is missing or not valid.
    pub fn blobs(&self, read: impl Fn(&Sha256) -> Option<Vec<u8>>) -> Option<Vec<Sha256>> {
        let mut digests: Vec<Digest> = self.output_files.iter().filter_map(|file| file.digest.clone()).collect();
        digests.extend(self.stdout_digest.iter().chain(&self.stderr_digest).cloned());
        for digest in self.output_directories.iter().filter_map(|folder| folder.tree_digest.as_ref()) {
            let tree = Tree::decode(&*read(&Sha256::parse(&digest.hash)?)?).ok()?;
            let files = tree.root.into_iter().chain(tree.children).flat_map(|folder| folder.files);
            digests.extend(files.filter_map(|file| file.digest).chain([digest.clone()]));
        }
        digests.iter().filter(|digest| digest.size_bytes > 0).map(|digest| Sha256::parse(&digest.hash)).collect()
    }
}
