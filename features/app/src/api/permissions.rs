//! The permissions of the routes of apps. A route that is not named here is closed to the callers of single apps.

use regrow_api::access::{Caller, RequestContext, Target};
use regrow_api::mount::RequestLine;
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked};
use regrow_model::{Kind, Name};

/// An upload runs any program on the nodes, so it needs as much as `apply`. The source code is for no one else.
pub(super) const APPLY: Asked<'static> = Asked::Objects(Access::Write, Kind::Cluster);
pub(super) const READ_DEPLOYS: Asked<'static> = Asked::Objects(Access::Read, Kind::Deploy);
const CHANGE_DEPLOYS: Asked<'static> = Asked::Objects(Access::Write, Kind::Deploy);

/// The routes below `/api/apps`. A rename and a removal also concern other apps.
pub(super) fn of_apps(request: RequestLine<'_>) -> Asked<'_> {
    match app_and_verb(request) {
        None => Asked::viewer_or(&APPLY),
        Some((
            app,
            "missing" | "files" | "build" | "plan" | "releases" | "changes" | "changes/plan" | "variables" | "scale"
            | "restart" | "visit",
        )) => Asked::App { access: Access::Write, name: Some(app), otherwise: &APPLY },
        Some(_) => APPLY,
    }
}

/// The routes below `/api/deploys`. A diff needs the permission to change all deploys, because it reads any branch with the
/// deploy's credentials. So do a retry and the end of a pause: they queue a commit whose privileges are not known yet.
pub(super) fn of_deploys(request: RequestLine<'_>) -> Asked<'_> {
    match (request.access(), app_and_verb(request)) {
        (Access::Read, None) => Asked::viewer_or(&READ_DEPLOYS),
        (Access::Read, Some((app, verb))) if verb.starts_with("build-output/") => {
            Asked::App { access: Access::Read, name: Some(app), otherwise: &READ_DEPLOYS }
        }
        (Access::Write, Some((app, "back" | "back/plan" | "promote" | "abort" | "sync"))) => {
            Asked::App { access: Access::Write, name: Some(app), otherwise: &CHANGE_DEPLOYS }
        }
        (access, _) => Asked::Objects(access, Kind::Deploy),
    }
}

/// For the routes that also take the new name of a renamed app. `id`: the name of its records.
pub(super) fn may_view(context: &RequestContext, id: &Name, otherwise: &'static Asked<'static>) -> Result<(), Refusal> {
    let asked = Asked::App { access: Access::Read, name: Some(id.as_str()), otherwise };
    Ok(context.may(&asked, "read", || Target::Named(format!("deploy/{id}"))).map(drop)?)
}

pub(super) fn is_listed_for(caller: &Caller, id: &Name) -> bool {
    caller.may(&Asked::App { access: Access::Read, name: Some(id.as_str()), otherwise: &READ_DEPLOYS }).is_ok()
}

/// The last two parts of `/api/NOUN/APP/VERB`. A name with an escape matches no grant.
fn app_and_verb(request: RequestLine<'_>) -> Option<(&str, &str)> {
    let (_noun, rest) = request.path.strip_prefix("/api/")?.split_once('/')?;
    rest.split_once('/')
}
