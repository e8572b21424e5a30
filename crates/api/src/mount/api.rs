//! An HTTP API as a value.

use super::Permission;
use crate::openapi::{DescribeHandler, Description, Route};
use axum::Router;
use axum::handler::Handler;
use axum::http::Method;
use axum::routing::MethodRouter;

/// An HTTP API that is mounted beside others. `S`: the state that its handlers still need.
pub struct Api<S = ()> {
    prefix: &'static str,
    permissions: &'static [Permission],
    cross_origin: CrossOrigin,
    refusal_page: Option<RefusalPage>,
    dialect: Option<Dialect>,
    streams_bodies: bool,
    paths: Vec<String>,
    descriptions: Vec<Description>,
    routes: Router<S>,
}

/// Builds the page that a browser is shown when its request for an address is refused.
pub type RefusalPage = fn(&axum::http::Uri, crate::wire::Refusal) -> axum::response::Response;

/// How the clients of another product's API send a token, and expect a refusal.
#[derive(Clone, Copy)]
pub struct Dialect {
    /// Finds the token of a request, where it is not in `Authorization`.
    pub token: fn(&axum::http::Uri, &axum::http::HeaderMap) -> Option<String>,
    /// Writes a refusal.
    pub refuse: fn(crate::wire::Refusal) -> axum::response::Response,
    /// They expect a local agent without TLS, also in a cluster with keys. They need the same credentials.
    pub is_plain_on_loopback: bool,
    /// They send an empty `Authorization: Basic` even without a password, so only their certificate or their user counts.
    pub ignores_authorization: bool,
}

/// How an API keeps out requests that a web page of another origin sends from a user's browser.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrossOrigin {
    /// A `POST` must be `application/json`. A browser sends that to another origin only with the server's consent.
    JsonOnly,
    /// For an API that takes forms, or changes something by `GET`: the headers `Origin` and `Sec-Fetch-Site` must not
    /// name another origin.
    ByHeaders,
    /// The same, and programs may also call it by a name that no public page can have, such as `consul`.
    LocalNames,
    /// The same, except that a `GET` may come from anywhere: it changes nothing, and people share links.
    LinksOnly,
    /// Each request has a signature, which a page cannot make. Any `Host` is accepted.
    Signed,
}

impl<S: Clone + Send + Sync + 'static> Api<S> {
    /// An API without routes. `prefix`: what the paths of its routes begin with, as `/api`. `permissions`: its entries
    /// for the table, with whole paths.
    pub fn new(prefix: &'static str, permissions: &'static [Permission]) -> Api<S> {
        let cross_origin = CrossOrigin::JsonOnly;
        Api {
            prefix,
            permissions,
            cross_origin,
            refusal_page: None,
            dialect: None,
            streams_bodies: false,
            paths: Vec::new(),
            descriptions: Vec::new(),
            routes: Router::new(),
        }
    }

    /// Chooses the rule for web pages of other origins. Default: [`CrossOrigin::JsonOnly`].
    pub fn cross_origin(self, cross_origin: CrossOrigin) -> Api<S> {
        Api { cross_origin, ..self }
    }

    /// Lets the cookie of a login count here. It counts nowhere else, because a browser sends it unasked.
    pub fn for_browsers(self, refusal_page: RefusalPage) -> Api<S> {
        Api { refusal_page: Some(refusal_page), ..self }
    }

    /// For the clients of another product.
    pub fn with_dialect(self, dialect: Dialect) -> Api<S> {
        Api { dialect: Some(dialect), ..self }
    }

    /// For handlers that never hold a whole body, and limit its size themselves. It does not count against the caller's share.
    pub fn streaming_bodies(self) -> Api<S> {
        Api { streams_bodies: true, ..self }
    }

    /// Adds a `GET` that its handler's types describe. `path`: whole, with the prefix, as axum writes it: `/api/groups/{name}/logs`.
    pub fn get<H, Args: 'static, Types>(self, path: &str, summary: &'static str, handler: H) -> Api<S>
    where
        H: Handler<Args, S> + DescribeHandler<Types>,
    {
        self.with(Route::get(path, summary, handler))
    }

    /// The same for a `POST`.
    pub fn post<H, Args: 'static, Types>(self, path: &str, summary: &'static str, handler: H) -> Api<S>
    where
        H: Handler<Args, S> + DescribeHandler<Types>,
    {
        self.with(Route::post(path, summary, handler))
    }

    /// Adds a route that only agents and Regrow's own commands call.
    pub fn internal<H: Handler<Args, S>, Args: 'static>(
        self,
        method: Method,
        path: &str,
        summary: &'static str,
        handler: H,
    ) -> Api<S> {
        let filter = method.clone().try_into().expect("it is a common method");
        self.with(Route::internal(path, summary, method, axum::routing::on(filter, handler)))
    }

    /// Adds a route with its description.
    pub fn with(self, Route { description, handler }: Route<S>) -> Api<S> {
        let mut api = self.route(&description.path, handler);
        api.descriptions.push(description);
        api
    }

    /// Adds a route that the OpenAPI document leaves out: a page for browsers, or another spelling of a path.
    pub fn route(mut self, path: &str, methods: MethodRouter<S>) -> Api<S> {
        if !self.paths.iter().any(|known| known == path) {
            self.paths.push(path.to_owned());
        }
        Api { routes: self.routes.route(path, methods), ..self }
    }

    /// Puts the routes so far into one section of the OpenAPI document.
    pub fn tagged(mut self, tag: &'static str) -> Api<S> {
        self.descriptions.iter_mut().for_each(|description| description.tag = Some(tag));
        self
    }

    /// Gives the handlers their state.
    pub fn with_state(self, state: S) -> Api {
        Api {
            prefix: self.prefix,
            permissions: self.permissions,
            cross_origin: self.cross_origin,
            refusal_page: self.refusal_page,
            dialect: self.dialect,
            streams_bodies: self.streams_bodies,
            paths: self.paths,
            descriptions: self.descriptions,
            routes: self.routes.with_state(state),
        }
    }
}

impl Api {
    /// Those of its routes that the OpenAPI document has.
    pub fn descriptions(&self) -> &[Description] {
        &self.descriptions
    }

    /// The path prefix of its routes.
    pub fn prefix(&self) -> &'static str {
        self.prefix
    }

    /// The paths of its routes.
    pub fn paths(&self) -> &[String] {
        &self.paths
    }

    /// See [`Dialect::is_plain_on_loopback`].
    pub fn is_plain_on_loopback(&self) -> bool {
        self.dialect.is_some_and(|dialect| dialect.is_plain_on_loopback)
    }

    pub(super) fn streams_bodies(&self) -> bool {
        self.streams_bodies
    }

    pub(super) fn permissions(&self) -> &'static [Permission] {
        self.permissions
    }

    pub(super) fn refusal_page(&self) -> Option<RefusalPage> {
        self.refusal_page
    }

    pub(super) fn dialect(&self) -> Option<Dialect> {
        self.dialect
    }

    pub(super) fn rule(&self) -> CrossOrigin {
        self.cross_origin
    }

    pub(super) fn into_routes(self) -> Router {
        self.routes
    }
}
