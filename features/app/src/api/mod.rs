//! Deploys over HTTP.
//!
//! | request | response |
//! |---|---|
//! | `GET /api/deploys`, `GET /api/deploys/{name}` | [`DeployDetails`] |
//! | `POST /api/deploys/{name}/diff` with [`Revision`] | [`Diff`] |
//! | `POST /api/deploys/{name}/back/plan` with [`Revision`] | [`Diff`] |
//! | `POST /api/deploys/{name}/back` with [`Revision`], `/pause` with [`Pause`], `/resume`, `/sync`, `/retry`, `/promote`, `/abort` | as for `/api/apply` |
//! | `GET /api/apps/{name}` | [`AppDetails`] |
//! | `POST /api/apps/{name}/missing` with the id of a tree | the digests to send next |
//! | `PUT /api/apps/{name}/files` with a tar archive | 200 |
//! | `POST /api/apps/{name}/files` with digests | a tar archive |
//! | `POST /api/apps/{name}/build` with a release and what to build | its output and its result, as in [`crate::wire::builds`] |
//! | `POST /api/apps/{name}/plan`, `/releases` with [`NewRelease`] | [`Diff`], [`Queued`] |
//! | `POST /api/apps/{name}/changes` with [`NewChange`] | [`Amended`] |
//! | `POST /api/apps/{name}/variables` | the value of each variable |
//! | `POST /api/apps/{name}/scale` with sizes by group, `/restart` with groups, `/rename` with a name | as for `/api/apply` |
//! | `POST /api/apps/{name}/visit` | a [`SiteResponse`] for each site |
//! | `POST /api/apps/{name}/remove`, with `?force=true` even if others call it | as for `/api/apply` |

pub(crate) mod app_builds;
pub mod apps;
mod build_response;
mod changes;
mod commands;
pub mod http;
pub(crate) mod node_builds;
mod permissions;
mod releases;
mod values;
