//! The Docker of each node, through any agent: it forwards a request to the agent of the node in its path.
//!
//! | request | answer |
//! |---|---|
//! | `GET /api/docker/nodes?image=NAME` | the nodes that the image is pushed to; without `image`, all |
//! | `GET /api/docker/nodes/{node}/findings` | a list of [`Finding`] |
//! | `GET …/unused` | a list of [`Resource`] |
//! | `POST …/prune` of a [`Resource`] | `null`, when it is removed |
//! | `POST …/find` of a [`FindImage`] | a [`FoundImage`], or `null` |
//! | `POST …/layers` of the digests of layers | how many of them, from the lowest on, the node has |
//! | `PUT …/image?name=…&digests=…` of an archive for `docker load` | `null`, when it is loaded |

pub mod http;

use axum::body::Bytes;
use futures_util::stream::BoxStream;
use regrow_model::Name;
use regrow_model::spec::Registry;
use serde::{Deserialize, Serialize};

/// An archive for `docker load`, as it arrives.
pub type Archive = BoxStream<'static, std::io::Result<Bytes>>;

/// The node that a request is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addressee {
    /// Its name.
    pub node: Name,
    /// Another agent has forwarded the request (`?forwarded=true`), so it is not forwarded again.
    pub forwarded: bool,
}

/// Asks what the name of an image means now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "in", rename_all = "kebab-case")]
pub enum FindImage {
    /// Among the node's images.
    Node {
        /// As a spec has it.
        name: String,
    },
    /// In its registry.
    Registry {
        /// As a spec has it.
        name: String,
        /// The credentials; `None`: those that `docker login` has saved on the node.
        registry: Option<Registry>,
    },
}

/// The image that a name resolves to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundImage {
    /// `nginx@sha256:…`, or `sha256:…` for an image that is from no registry.
    pub pinned: String,
    /// It may have been built or loaded on the node.
    pub may_be_local_only: bool,
}

/// The image in an archive.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct PushedImage {
    /// Its name, with a tag.
    pub name: String,
    /// The digests by which groups can pin it: `sha256:…`, separated by commas.
    #[serde(default)]
    pub digests: String,
}
