// An OpenID provider for tests. It asks for no password, so it listens only on loopback.
// The environment gives PORT, and the CLIENT_ORIGIN and CLIENT_SECRET of oauth2-proxy.

import { generateKeyPairSync, randomBytes } from "node:crypto";
import { text } from "node:stream/consumers";
import Provider from "oidc-provider";

const { PORT, CLIENT_ORIGIN, CLIENT_SECRET } = process.env;
const ACCOUNTS = ["alice", "bob", "carol", "dave", "stranger"];
const PAGE = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Test sign-in</title>
<link rel="stylesheet" href="${CLIENT_ORIGIN}/static/style.css">
<link rel="icon" href="data:,">
<header><span class="brand">Test identity provider</span></header>
<main>
  <h1>Choose a test account</h1>
  <p>These accounts are test data, and have no passwords. Writ has no user for the stranger.</p>
  <form class="bar card" method="post">
    <span>Sign in as</span>
    ${ACCOUNTS.map((name) => `<button class="button" name="account" value="${name}">${name}</button>`).join("")}
  </form>
</main>`;

const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
const provider = new Provider(`http://127.0.0.1:${PORT}`, {
  clients: [
    { client_id: "example", client_secret: CLIENT_SECRET, redirect_uris: [`${CLIENT_ORIGIN}/oauth2/callback`] },
  ],
  jwks: { keys: [privateKey.export({ format: "jwk" })] },
  cookies: { keys: [randomBytes(32).toString("hex")] },
  claims: { email: ["email", "email_verified"] },
  features: { devInteractions: { enabled: false } },
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, email: `${sub}@example.test`, email_verified: true }),
  }),
});

// The library leaves the sign-in page to its host.
provider.use(async (context, next) => {
  if (!context.path.startsWith("/interaction/")) return next();
  const { params } = await provider.interactionDetails(context.req, context.res);
  const accountId = new URLSearchParams(await text(context.req)).get("account");
  if (!ACCOUNTS.includes(accountId)) {
    context.body = PAGE;
    return;
  }
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  const result = { login: { accountId }, consent: { grantId: await grant.save() } };
  context.status = 303;
  context.redirect(await provider.interactionResult(context.req, context.res, result));
});

provider.listen(Number(PORT), "127.0.0.1");
