//! The viewer of a page, their permissions, and the CSRF token for forms.

use crate::random::random;
use axum::extract::FromRequestParts;
use axum::http::Uri;
use axum::http::request::Parts;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use regrow_api::access::{RequestContext, cookie};
use regrow_api::mount::InProcessApi;
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_control::access::{Access, Asked};
use regrow_model::Kind;
use regrow_model::access::{Role, Seal};
use regrow_text::Secret;
use ring::hmac;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// The fields of a query or of a form.
#[derive(Clone, Default)]
pub(super) struct Fields(pub(super) BTreeMap<String, String>);

/// The caller of a page, and the page's address.
#[derive(Clone)]
pub(super) struct Viewer {
    pub(super) context: RequestContext,
    pub(super) uri: Uri,
    pub(super) query: Fields,
    /// The token in the cookie.
    pub(super) session: Option<Secret>,
    pub(super) api: InProcessApi,
}

impl Fields {
    pub(super) fn parse(text: &[u8]) -> Fields {
        Fields(form_urlencoded::parse(text).into_owned().collect())
    }

    /// The trimmed value; `None` if it is missing or blank.
    pub(super) fn given(&self, name: &str) -> Option<String> {
        Some(self.get(name).trim().to_owned()).filter(|text| !text.is_empty())
    }

    /// Empty if it is missing.
    pub(super) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }
}

impl<S: Sync> FromRequestParts<S> for Viewer {
    type Rejection = std::convert::Infallible;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Viewer, Self::Rejection> {
        Ok(Viewer {
            context: parts.extensions.get().cloned().expect("every route is behind the guard"),
            uri: parts.uri.clone(),
            query: Fields::parse(parts.uri.query().unwrap_or_default().as_bytes()),
            session: cookie::get(&parts.headers, cookie::SESSION).map(Secret::new),
            api: parts.extensions.get().cloned().expect("every route is mounted"),
        })
    }
}

impl Viewer {
    pub(super) fn require(&self, asked: Asked<'_>) -> Result<(), Refusal> {
        self.context.caller().may(&asked).map(drop).map_err(Refusal::from)
    }

    pub(super) fn reads(&self, kind: Kind) -> bool {
        self.require(Asked::Objects(Access::Read, kind)).is_ok()
    }

    pub(super) fn reads_some(&self, kind: Kind) -> bool {
        self.require(Asked::SomeObjects(Access::Read, kind)).is_ok()
    }

    /// A token is for the same names whether it reads or changes them, so this holds for each that a page shows.
    pub(super) fn changes(&self, kind: Kind) -> bool {
        self.require(Asked::SomeObjects(Access::Write, kind)).is_ok()
    }

    /// Whether it may open the pages of objects and nodes.
    pub(super) fn sees_cluster(&self) -> bool {
        self.require(Asked::Overview(Kind::Cluster)).is_ok()
    }

    /// `id`: the name of the app's records.
    pub(super) fn require_app(&self, id: &str) -> Result<(), Refusal> {
        // An app's page has parts of the status, and its releases.
        const NEEDS: [&Asked<'static>; 2] =
            [&Asked::Objects(Access::Read, Kind::Cluster), &Asked::Objects(Access::Read, Kind::Deploy)];
        let asked = |otherwise| Asked::App { access: Access::Read, name: Some(id), otherwise };
        NEEDS.into_iter().try_for_each(|otherwise| self.require(asked(otherwise)))
    }

    /// All that a view may depend on: viewers with the same key share what is rendered.
    pub(super) fn key(&self) -> (String, Vec<bool>) {
        let objects = Kind::ALL.into_iter().flat_map(|kind| [self.reads(kind), self.changes(kind)]);
        let scripts = Role::ALL.map(|role| self.require(Asked::Script(role)).is_ok());
        let caller = self.context.caller();
        // The buttons of an app also depend on the permissions for that app, and for its shells.
        let name = if self.uri.path().starts_with(super::views::app::PATH) { caller.name() } else { "" };
        (format!("{} {:?} {name}", self.uri, caller.scopes()), objects.chain(scripts).collect())
    }

    /// The CSRF token that a form must carry. With a session it is the same on every node.
    pub(super) fn form_token(&self) -> String {
        static OWN: LazyLock<Secret> = LazyLock::new(random);
        derived(self.session.as_ref().unwrap_or(&OWN), self.context.caller().name())
    }

    pub(super) fn check_form(&self, form: &Fields) -> Result<(), Refusal> {
        if Seal::of(form.get("csrf")).is(&Seal::of(&self.form_token())) {
            return Ok(());
        }
        let error = "nothing was changed: this form is too old, or not from this page. Load the page again".to_owned();
        Err(Refusal { kind: RefusalKind::Denied, error })
    }
}

/// A value that only the holder of a secret can compute, and that does not reveal it.
pub(super) fn derived(secret: &Secret, purpose: &str) -> String {
    BASE64_URL_SAFE_NO_PAD
        .encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.expose().as_bytes()), purpose.as_bytes()))
}
