//! The decisions about routes: their conflicts and status, their certificates, and their records in public DNS.
//!
//! The feature `proxy` runs HAProxy and obtains the certificates. It writes its records through [`Request`].

mod certificate;
mod conflict;
pub mod dns;
mod problems;
mod request;
mod status;
mod visitors;

pub use certificate::{Issuers, covering_wildcard, issuers, served_certificate};
pub use conflict::{check_release, check_spec};
pub use problems::problems;
pub use request::{Request, RouteError};
pub use status::{CertificateStatus, ProxyStatus, RouteState, RouteStatus, failures, proxies, statuses};
pub use visitors::remaining_visitors;

use regrow_model::spec::Spec;
use regrow_model::view::TableVersion;
use regrow_model::{Digest, Kind, Ref, View};

/// Changes whenever the proxies have something new to load, other than endpoints.
pub fn version(view: &View) -> Digest {
    let routes = view.routes.values().map(|route| route.revision.0 as u64);
    let secrets =
        view.routes.values().flat_map(|it| it.spec.secrets()).filter_map(|name| Some(view.secrets.get(name)?.newest()));
    let certificates = view.certificates.values().filter_map(|it| Some(it.issued.as_ref()?.at.0));
    let keys = view.proxy_keys.as_ref().map(|keys| keys.revision.0 as u64);
    let settings = Digest::of_json(&view.cluster.as_ref().map(|cluster| &cluster.proxy)).number();
    let numbers = routes.chain(secrets).chain(certificates).chain(keys).chain([settings]);
    Digest::of([numbers.flat_map(u64::to_le_bytes).collect::<Vec<u8>>().as_slice()])
}

/// The versions of the tables that [`version`] reads.
pub type Inputs = [TableVersion; 5];

/// While these stay the same, so does [`version`]. Their cost does not grow with the routes.
pub fn inputs(View { versions, .. }: &View) -> Inputs {
    [versions.routes, versions.secrets, versions.certificates, versions.proxy_keys, versions.cluster]
}

/// A warning for each route of a spec whose service is unknown. It is no error, because the service can be registered later.
pub fn unknown_services(view: &View, spec: &Spec) -> Vec<String> {
    let is_deployed = |name| regrow_model::app::owner(view, &Ref::new(Kind::Service, name)).is_some();
    let unknown = spec.routes.iter().filter_map(|(name, route)| {
        let service = route.service.as_ref()?;
        let is_known = spec.services.contains_key(service)
            || is_deployed(service)
            || view.registrations.of(service.as_str()).next().is_some();
        (!is_known).then(|| {
            format!("route/{name} leads to the service `{service}`, which is neither in the spec nor registered")
        })
    });
    unknown.collect()
}
