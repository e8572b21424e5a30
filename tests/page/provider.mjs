// An OpenID provider for tests: node provider.mjs PORT. Any password is right, and `ops-1` is in the group `ops`.
import { createHash } from "node:crypto";
import Provider from "oidc-provider";

const port = Number(process.argv[2]);
const provider = new Provider(`http://localhost:${port}`, {
  clients: [{
    client_id: "regrow",
    client_secret: "s3cret+of:the/client",
    redirect_uris: [`${process.env.URL}/ui/login/callback`],
    grant_types: ["authorization_code"],
  }, {
    client_id: "regrow-cli",
    token_endpoint_auth_method: "none",
    response_types: [],
    grant_types: ["urn:ietf:params:oauth:grant-type:device_code"],
    userinfo_signed_response_alg: "RS256",
  }],
  pkce: { required: () => true },
  features: { deviceFlow: { enabled: true }, jwtUserinfo: { enabled: true } },
  claims: { profile: ["preferred_username", "groups"], email: ["email"] },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, preferred_username: sub, groups: [sub.split("-")[0]] }) }),
});

// Device codes need PKCE, as Keycloak can demand, and their address has Google's name.
let challenge;
provider.use(async (context, next) => {
  await next();
  const form = context.oidc?.body ?? {};
  const refuse = (why) => Object.assign(context, { status: 400, body: { error: "invalid_request", error_description: why } });
  if (context.oidc?.route === "device_authorization") {
    const { verification_uri, ...others } = context.body;
    context.body = { ...others, verification_url: verification_uri };
    challenge = form.code_challenge;
    if (!challenge) refuse("Missing parameter: code_challenge_method");
  } else if (form.device_code && createHash("sha256").update(form.code_verifier ?? "").digest("base64url") !== challenge) {
    refuse("PKCE verification failed");
  }
});
provider.listen(port, "127.0.0.1");
