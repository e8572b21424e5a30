//! Authentication of etcd's clients: the password is a token of Regrow's, with any user name. The response returns the
//! token, and clients send it with each call.

use regrow_store::proto::etcdserverpb as pb;
use tonic::{Request, Response, Status, async_trait};

use super::{EtcdApi, refusal};
use regrow_api::access::{Outcome, Target};

const NOT_ENABLED: &str = "etcdserver: authentication is not enabled";
const FAILED: &str = "etcdserver: authentication failed, invalid user ID or password";

#[async_trait]
impl pb::auth_server::Auth for EtcdApi {
    async fn auth_status(&self, _: Request<pb::AuthStatusRequest>) -> Result<Response<pb::AuthStatusResponse>, Status> {
        let revision = self.behind.status().await.map_err(refusal)?.revision;
        let (header, enabled) = (self.header(revision), self.guard.asks_for_credentials());
        Ok(Response::new(pb::AuthStatusResponse { header, enabled, auth_revision: 1 }))
    }

    async fn authenticate(
        &self,
        request: Request<pb::AuthenticateRequest>,
    ) -> Result<Response<pb::AuthenticateResponse>, Status> {
        // Clients with a name and a password then go on without a token.
        if !self.guard.asks_for_credentials() {
            return Err(Status::failed_precondition(NOT_ENABLED));
        }
        let pb::AuthenticateRequest { name, password } = request.into_inner();
        let holder = self.guard.token_holder(&password);
        if let Err(why) = holder.may(&regrow_control::access::Asked::Store) {
            if let Some(context) = &self.context {
                // The name may be a token by mistake: it is not logged then.
                let name = if regrow_model::access::is_token(&name) { String::new() } else { name };
                context.record(
                    "authenticate",
                    Target::Named(name.chars().take(64).collect()),
                    Outcome::Refused(why.to_string()),
                );
            }
            return Err(Status::invalid_argument(FAILED));
        }
        let revision = self.behind.status().await.map_err(refusal)?.revision;
        Ok(Response::new(pb::AuthenticateResponse { header: self.header(revision), token: password }))
    }
}
