//! Console sign-in through a SAML or OpenID Connect provider.
//!
//! **Invariants.** The rules of `AssumeRoleWithSAML` and `AssumeRoleWithWebIdentity` decide. The
//! client chooses its Host header, so an origin counts only if it is configured or advertised.

use aws_api::{Federated, error_of};
use data_encoding::BASE64URL_NOPAD;
use identity::{
    Issue, Reply, RequestContext,
    console::{federated, login::Proof},
    sts::{
        federation::RoleRequest,
        saml_assertion::{AssertionRefusal, AssumeRoleWithSaml, VerifiedAssertion},
        web_identity::AssumeRoleWithWebIdentity,
    },
};
use model::{AccountId, Arn, Secret};
use wire::v1::OidcFlow;

use super::{Error, SignIn, Stepped};
use crate::{
    authn::{federation, oidc::code_flow::Provider, saml},
    config::SingleSignOn,
    runtime::{clock, random},
};

/// The path of the OpenID Connect redirect URI.
pub const OIDC_CALLBACK: &str = "/console/oidc/callback";
/// The time that a user has to sign in at an OpenID Connect provider.
const FLOW_WITHIN_MS: u64 = 600_000;
/// The limit of `AssumeRoleWithSAML`.
const SAML_BYTES_MAX: usize = 100_000;

/// A SAML response that a browser posted.
pub struct SamlPost<'a> {
    pub(crate) origin: &'a str,
    pub(crate) account: AccountId,
    pub(crate) provider: &'a str,
    pub(crate) response: &'a str,
    /// The chosen role's ARN, or empty.
    pub(crate) role: &'a str,
}

/// The result of a valid SAML response.
pub enum SamlOutcome {
    /// The sign-in ran.
    Done(Stepped),
    /// The user must choose one of these roles.
    Choose(Vec<Arn>),
}

/// A request to sign in through an OpenID Connect provider.
pub struct OidcStart<'a> {
    pub(crate) origin: &'a str,
    pub(crate) role: &'a str,
    pub(crate) issuer: &'a str,
    /// May be empty if the provider has one client id.
    pub(crate) client_id: &'a str,
    /// The page to open afterwards; may be empty.
    pub(crate) next: &'a str,
}

impl SignIn {
    /// Signs in with a SAML response.
    pub(crate) async fn saml(
        &self,
        request: &RequestContext,
        post: &SamlPost<'_>,
    ) -> Result<SamlOutcome, Error> {
        self.admission.admit(request)?;
        let stepped = match self.try_saml(request, post).await {
            Ok(SamlOutcome::Done(stepped)) => Ok(stepped),
            Ok(choice @ SamlOutcome::Choose(_)) => return Ok(choice),
            Err(error) => Err(error),
        };
        let stepped = self.record_login(request, (post.account, None), "SAML", stepped).await;
        stepped.map(SamlOutcome::Done)
    }

    /// Returns the provider's sign-in URL, and the sealed flow for the browser's cookie.
    pub(crate) async fn start_oidc(
        &self,
        request: &RequestContext,
        start: &OidcStart<'_>,
    ) -> Result<(String, Secret<String>), Error> {
        self.admission.admit(request)?;
        self.check_origin(start.origin).await?;
        let (provider, _) = self.provider(start.role, start.issuer)?;
        let mut ids = self
            .read(|node| federated::client_ids(node.identity(), provider.account, &provider.issuer))
            .await?;
        ids.retain(|id| start.client_id.is_empty() || id == start.client_id);
        let Ok([client_id]) = <[String; 1]>::try_from(ids) else {
            return Err(Error::invalid(
                "The role's account has no provider with this URL and client ID.",
            ));
        };
        let fresh = || BASE64URL_NOPAD.encode(&random::bytes::<32>());
        let mut flow = OidcFlow {
            role: start.role.to_owned(),
            issuer: format!("https://{}", provider.issuer),
            client_id,
            redirect_uri: format!("{}{OIDC_CALLBACK}", start.origin),
            token_endpoint: String::new(),
            state: fresh(),
            nonce: fresh(),
            code_verifier: fresh(),
            expires_ms: clock::wall().plus_ms(FLOW_WITHIN_MS).ms(),
            next: start.next.to_owned(),
            posts_secret: false,
        };
        let url = provider.authorization_url(&mut flow).await?;
        let sealed = self.read(|node| federated::seal_flow(node.keys(), &random::entropy(), &flow));
        Ok((url, sealed.await??))
    }

    /// Completes the flow in the browser's cookie with the provider's `state` and `code`. Also
    /// returns the page to open.
    pub(crate) async fn finish_oidc(
        &self,
        request: &RequestContext,
        cookie: &str,
        (state, code): (&str, &str),
    ) -> Result<(Stepped, String), Error> {
        self.admission.admit(request)?;
        let flow =
            self.read(|node| federated::open_flow(node.keys(), cookie, clock::wall())).await?;
        let flow = flow.filter(|flow| flow.state == state).ok_or_else(|| {
            Error::denied("This sign-in has expired, or began in another browser.")
        })?;
        let (provider, role) = self.provider(&flow.role, &flow.issuer)?;
        let stepped = async {
            if code.is_empty() {
                return Err(Error::denied("The identity provider refused the sign-in."));
            }
            let secret = self.client_secret(&flow, provider.account)?;
            let (token, session_name) = provider.redeem(&flow, code, secret).await?;
            let call = AssumeRoleWithWebIdentity {
                wanted: wanted(role),
                session_name: Some(session_name),
                token,
            };
            let (call, settings) = (Federated::WebIdentity(call), &self.dispatcher.federation);
            let answer =
                federation::answer(&self.guard.cluster.core, settings, request, &call).await;
            let (Reply::AssumeRoleWithWebIdentity(session), _) = answer? else {
                unreachable!("a call has its own reply");
            };
            let proof = Proof::Federated(session.role.credentials, flow.nonce.clone());
            self.step(request, provider.account, proof).await
        };
        let stepped = self.record_login(request, (provider.account, None), "OIDC", stepped.await);
        Ok((stepped.await?, flow.next))
    }

    /// Returns the secret of a button's client. Another account's provider never gets it, because
    /// that account's thumbprints could vouch for any host.
    fn client_secret(
        &self,
        flow: &OidcFlow,
        account: AccountId,
    ) -> Result<Option<Secret<String>>, Error> {
        let button = self.buttons.iter().find(|button| {
            let own = self.provider(&button.role, &button.provider);
            own.is_ok_and(|(own, _)| own.account == account)
                && (&button.provider, &button.client_id) == (&flow.issuer, &flow.client_id)
                && button.client_secret_file.is_some()
        });
        button.map_or(Ok(None), SingleSignOn::client_secret).map_err(|error| {
            tracing::warn!(%error, "cannot read a `client_secret_file`");
            Error::unavailable("the node cannot read the provider's client secret")
        })
    }

    async fn try_saml(
        &self,
        request: &RequestContext,
        post: &SamlPost<'_>,
    ) -> Result<SamlOutcome, Error> {
        let SamlPost { origin, account, provider, role, .. } = *post;
        self.check_origin(origin).await?;
        let (mut call, verified) = self.verify_saml(post).await?;
        let mut roles = verified.assertion.roles(&call.provider);
        roles.retain(|offered| role.is_empty() || offered.as_str() == role);
        if roles.len() > 1 {
            return Ok(SamlOutcome::Choose(roles));
        }
        call.wanted.role_arn =
            roles.pop().ok_or_else(|| error_of(&AssertionRefusal::Role.into()))?;
        let endpoint = format!("{origin}/console/saml/{account}/{provider}");
        let replay_key = verified.assertion.replay_key();
        let issue = Issue::Saml(Box::new((call, verified, Some(endpoint))));
        let core = &self.guard.cluster.core;
        let issued = federation::issue(core, account, (request, random::uuid()), issue).await;
        let (Reply::AssumeRoleWithSAML(session), _) = issued? else {
            unreachable!("a call has its own reply");
        };
        let proof = Proof::Federated(session.role.credentials, replay_key);
        self.step(request, account, proof).await.map(SamlOutcome::Done)
    }

    async fn verify_saml(
        &self,
        SamlPost { account, provider, response, .. }: &SamlPost<'_>,
    ) -> Result<(AssumeRoleWithSaml, VerifiedAssertion), Error> {
        if response.len() > SAML_BYTES_MAX {
            let message = format!("SAMLResponse is over the limit of {SAML_BYTES_MAX} bytes.");
            return Err(Error::invalid(message));
        }
        let provider = format!("arn:aws:iam::{account}:saml-provider/{provider}").parse();
        let call = AssumeRoleWithSaml {
            // Verification needs only the role's account. The verified assertion names the role.
            wanted: wanted(Arn::iam(*account, "root")),
            provider: provider.map_err(|_| error_of(&AssertionRefusal::NoProvider.into()))?,
            response: Secret::new((*response).to_owned()),
        };
        let verified = saml::verify(&self.guard.cluster.core, &call).await?;
        Ok((call, verified))
    }

    fn provider(&self, role: &str, issuer: &str) -> Result<(Provider<'_>, Arn), Error> {
        let role =
            role.parse::<Arn>().ok().and_then(|arn| Some((arn.account().parse().ok()?, arn)));
        let (account, role) = role.ok_or_else(|| {
            Error::invalid("Role ARN must have the form arn:aws:iam::ACCOUNT:role/NAME.")
        })?;
        let issuer = issuer.trim_start_matches("https://").parse();
        let issuer = issuer.map_err(|_| Error::invalid("Provider URL is not valid."))?;
        let (verifier, core) = (&self.dispatcher.federation.verifier, &self.guard.cluster.core);
        Ok((Provider { verifier, core, account, issuer }, role))
    }

    async fn check_origin(&self, origin: &str) -> Result<(), Error> {
        let address = origin.split_once("://").map_or("", |(_, address)| address);
        let address = address.replace("localhost:", "127.0.0.1:");
        let is_advertised = self.read(|node| {
            // A replica can advertise any address.
            let mut members =
                node.control().present().filter(|member| member.role == node::Role::Writer);
            members.any(|member| member.aws_address.replace("localhost:", "127.0.0.1:") == address)
        });
        if is_advertised.await? || origin == self.origin {
            return Ok(());
        }
        Err(Error::invalid("Single sign-on at this address needs the setting console.url."))
    }
}

fn wanted(role_arn: Arn) -> RoleRequest {
    RoleRequest {
        role_arn,
        duration: None,
        policy: None,
        policy_arns: Vec::new(),
        token_bytes_min: 0,
    }
}
