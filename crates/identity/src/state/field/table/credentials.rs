//! The fields of credentials and identity providers.

use super::*;

fields! {
    /// An access key's owner and secret.
    ACCESS_KEY: v1::AccessKey = 13 {
        reads: Certain("Does not authenticate."), since: 1, kind: Owner,
        content: Secret(&secrets::ACCESS_KEY), purpose: Setting, conflict: Inbox(K::AccessKey),
        authority: Standing(FirstOrConfirmed), markers: &[], missed: DoubtsCall(AsAccessKey),
        restates: Neither, imported: false, creation: Creates(AccessKey), deletion: Removed,
        undelete: Lost, preview: Copied, shown: None, creator: Some("access_key"),
        limits: Quotas(OwnedKeys, &[(None, Quota::AccessKeysPerUser, "access keys")]),
        access: Allows, names: Principal(key_owner), implies: NoFact, serves: IfEqual,
    }
    /// An access key's status.
    ACCESS_KEY_STATUS: v1::Text = 14 {
        reads: Active("Does not authenticate."), since: 1, kind: Value, content: Plain,
        purpose: Setting, conflict: Inbox(K::AccessKeyStatus), authority: Standing(Activation),
        markers: &[], missed: Unmarked, restates: Values, imported: false,
        creation: ComesWith(AccessKey), deletion: Removed, undelete: Lost, preview: Copied,
        shown: None, creator: None, limits: NoQuota, access: AllowsIfActive, names: NoName,
        implies: NoFact, serves: IfEqual,
    }
    /// A user's password or sign-in link.
    LOGIN_PROFILE: v1::LoginProfile = 16 {
        reads: Certain("Does not authenticate."), since: 1, kind: Value,
        content: Secret(&secrets::LOGIN_PROFILE), purpose: Setting,
        conflict: Inbox(K::LoginProfile), authority: MarkersOnly, markers: &[SetsPassword],
        missed: DoubtsCall(AsNamed), restates: Removals, imported: false, creation: Separate,
        deletion: Blocks, undelete: Lost, preview: Copied, shown: None, creator: Some("password"),
        limits: NoQuota, access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A user's earlier password, by the time when it was set.
    USED_PASSWORD: v1::UsedPassword = 17 {
        reads: Union("Each counts as used."), since: 1, kind: Value,
        content: Secret(&secrets::USED_PASSWORD), purpose: Setting,
        conflict: Merges("password history"), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Lost, preview: Copied, shown: None, creator: None, limits: NoQuota,
        access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A user's SSH public key, by its id.
    SSH_PUBLIC_KEY: v1::SshPublicKey = 40 {
        reads: Certain("Does not authenticate."), since: 1, kind: Value, content: Plain,
        purpose: Setting, conflict: Inbox(K::SshPublicKey), authority: MarkersOnly, markers: &[],
        missed: DoubtsCall(AsCredential), restates: Removals, imported: false,
        creation: Creates(UserCredential), deletion: Blocks, undelete: Lost, preview: Copied,
        shown: None, creator: Some("ssh_public_key"),
        limits: Quotas(Slots, &[(None, Quota::SshPublicKeysPerUser, "SSH public keys")]),
        access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A user's or root user's signing certificate, by its id.
    SIGNING_CERTIFICATE: v1::SigningCertificate = 41 {
        reads: Certain("Does not authenticate."), since: 1, kind: Value, content: Plain,
        purpose: Setting, conflict: Inbox(K::SigningCertificate), authority: MarkersOnly,
        markers: &[], missed: DoubtsCall(AsCredential), restates: Removals, imported: false,
        creation: Creates(UserCredential), deletion: Blocks, undelete: Lost, preview: Copied,
        shown: None, creator: Some("signing_certificate"),
        limits: Quotas(Slots, &[(None, Quota::SigningCertificatesPerUser, "signing certificates")]),
        access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A user's service-specific credential or API key, by its id.
    SERVICE_CREDENTIAL: v1::ServiceCredential = 42 {
        reads: Certain("Does not authenticate."), since: 1, kind: Value,
        content: Secret(&secrets::SERVICE_CREDENTIAL), purpose: Setting,
        conflict: Inbox(K::ServiceCredential), authority: MarkersOnly,
        markers: &[SetsApiKey(FirstValue), Makes], missed: DoubtsCall(AsCredential),
        restates: Removals, imported: false, creation: Creates(UserCredential), deletion: Blocks,
        undelete: Lost, preview: Copied, shown: None, creator: Some("service_credential"),
        limits: Quotas(ByService, &[
            (None, Quota::ServiceCredentialsPerUser,
                "service-specific credentials for one service"),
        ]),
        access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// The status of a credential in fields 40 to 42, by its id.
    CREDENTIAL_STATUS: v1::Text = 43 {
        reads: Active("Does not authenticate."), since: 1, kind: Value, content: Plain,
        purpose: Setting, conflict: Inbox(K::CredentialStatus), authority: MarkersOnly,
        markers: &[SetsApiKey(Activation)], missed: Unmarked, restates: Both, imported: false,
        creation: ComesWith(UserCredential), deletion: Removed, undelete: Lost, preview: Copied,
        shown: None, creator: None, limits: NoQuota, access: AllowsIfActive, names: NoName,
        implies: NoFact, serves: IfEqual,
    }
    /// A server certificate with its key.
    SERVER_CERTIFICATE: v1::ServerCertificate = 44 {
        reads: First("Only shown."), since: 1, kind: Value,
        content: Secret(&secrets::SERVER_CERTIFICATE), purpose: Setting,
        conflict: Inbox(K::ServerCertificate), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: ComesWith(Entity),
        deletion: Removed, undelete: Lost, preview: Copied, shown: None,
        creator: Some("server_certificate"), limits: NoQuota, access: Neutral, names: NoName,
        implies: NoFact, serves: IfEqual,
    }
    /// An MFA device's seed or passkey.
    MFA_SEED: v1::MfaSeed = 50 {
        reads: Certain("Does not authenticate."), since: 1, kind: Value,
        content: Secret(&secrets::MFA_SEED), purpose: Setting, conflict: Inbox(K::MfaSeed),
        authority: MarkersOnly, markers: &[], missed: Unmarked, restates: Neither, imported: false,
        creation: ComesWith(Entity), deletion: Removed, undelete: Lost, preview: Copied,
        shown: None, creator: Some("mfa_device"), limits: NoQuota, access: Allows, names: NoName,
        implies: NoFact, serves: IfEqual,
    }
    /// The id of the user or root user for which an MFA device is enabled.
    MFA_OWNER: v1::Text = 51 {
        reads: Certain("Enabled for no user. Sessions may have their second factor."), since: 1,
        kind: Owner, content: Plain, purpose: Setting, conflict: Inbox(K::MfaOwner),
        authority: Standing(FirstOrConfirmed), markers: &[], missed: DoubtsCall(AsDevice),
        restates: Neither, imported: false, creation: Separate, deletion: Blocks, undelete: Lost,
        preview: Copied, shown: None, creator: None,
        limits: Quotas(OwnedDevices, &[(None, Quota::MfaDevicesPerUser, "MFA devices")]),
        access: Allows, names: Principal(text), implies: NewDevice, serves: IfEqual,
    }
    /// An MFA device's last used code.
    MFA_COUNTER: v1::MfaCounter = 52 {
        reads: Latest("The greatest step."), since: 1, kind: Value, content: Plain, purpose: Guard,
        conflict: Merges("used MFA code"), authority: MarkersOnly, markers: &[], missed: Unmarked,
        restates: Neither, imported: false, creation: Separate, deletion: Removed, undelete: Lost,
        preview: Copied, shown: None, creator: None, limits: NoQuota, access: Neutral,
        names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An OIDC provider's client, by its id.
    OIDC_CLIENT_ID: v1::Edge = 60 {
        reads: Certain("Not a client."), since: 1, kind: Value, content: Plain, purpose: Setting,
        conflict: Inbox(K::OidcClientId), authority: Standing(AnyValue), markers: &[],
        missed: DoubtsCall(AsNamed), restates: Removals, imported: false, creation: Separate,
        deletion: Removed, undelete: Lost, preview: Copied, shown: None, creator: None,
        limits: Quotas(Slots, &[(None, Quota::ClientIdsPerOidcProvider, "client ids")]),
        access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An OIDC provider's thumbprints.
    OIDC_THUMBPRINTS: v1::Thumbprints = 61 {
        reads: Unanimous("Each list must match the host."), since: 1, kind: Value, content: Plain,
        purpose: Setting, conflict: Inbox(K::OidcThumbprints), authority: Standing(NoWrite),
        markers: &[], missed: Unmarked, restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Lost, preview: Copied, shown: None, creator: None,
        limits: NoQuota, access: Either, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A SAML provider's metadata.
    SAML_METADATA: v1::SamlMetadata = 62, view SAML_EXPIRY: v1::SamlExpiry as First {
        reads: Certain("Accepts no assertion."), since: 1, kind: Value, content: Plain,
        purpose: Setting, conflict: Inbox(K::SamlMetadata), authority: Standing(FurtherKeys),
        markers: &[], missed: Unmarked, restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Lost, preview: Copied, shown: None, creator: None,
        limits: NoQuota, access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A SAML provider's encryption mode.
    SAML_ENCRYPTION: v1::Text = 63 {
        reads: Restrictions("Assertions must be encrypted."), since: 1, kind: Value, content: Plain,
        purpose: Setting, conflict: Inbox(K::SamlEncryption), authority: Standing(NoWrite),
        markers: &[], missed: Unmarked, restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Lost, preview: Copied, shown: None, creator: None,
        limits: NoQuota, access: Either, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A SAML provider's private key, by its id.
    SAML_PRIVATE_KEY: v1::SamlPrivateKey = 64 {
        reads: Certain("Decrypts nothing."), since: 1, kind: Value,
        content: Secret(&secrets::SAML_PRIVATE_KEY), purpose: Setting,
        conflict: Inbox(K::SamlPrivateKey), authority: Standing(AnyValue), markers: &[],
        missed: DoubtsCall(AsNamed), restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Lost, preview: Copied, shown: None, creator: None,
        limits: Quotas(Slots, &[(None, Quota::PrivateKeysPerSamlProvider, "private keys")]),
        access: Allows, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// An instance's registration.
    INSTANCE_REGISTRATION: v1::InstanceRegistration = 150 {
        reads: Certain("It gets no session."), since: 2, kind: Value, content: Plain,
        purpose: Setting, conflict: Inbox(K::InstanceRegistration), authority: MarkersOnly,
        markers: &[], missed: Unmarked, restates: Neither, imported: false,
        creation: ComesWith(Entity), deletion: Removed, undelete: Lost, preview: Copied,
        shown: None, creator: Some("instance"), limits: NoQuota, access: Allows, names: NoName,
        implies: NoFact, serves: IfEqual,
    }
    /// An instance's enrolled key.
    INSTANCE_KEY: v1::InstanceKey = 151 {
        reads: Decided("It gets no session, and its sessions end."), since: 2, kind: Value,
        content: Plain, purpose: Setting, conflict: Inbox(K::InstanceKey),
        authority: Standing(FirstValue), markers: &[], missed: Unmarked, restates: Neither,
        imported: false, creation: Separate, deletion: Removed, undelete: Lost, preview: Copied,
        shown: None, creator: None, limits: NoQuota, access: Allows, names: NoName, implies: NoFact,
        serves: IfEqual,
    }
    /// The context provider of an OIDC or SAML provider.
    CONTEXT_PROVIDER: v1::ContextProvider = 200 {
        reads: Decided("The provider gives no session."), since: 2, kind: Value, content: Plain,
        purpose: Setting, conflict: Inbox(K::ContextProvider), authority: Standing(NoWrite),
        markers: &[], missed: Unmarked, restates: Neither, imported: false, creation: Separate,
        deletion: Removed, undelete: Lost, preview: Copied, shown: None, creator: None,
        limits: NoQuota, access: Either, names: NoName, implies: NoFact, serves: IfEqual,
    }
    /// A credential's creators, by the credential's tag and qualifier.
    CREATORS: v1::Creators = 220 {
        reads: Union("Those of all siblings."), since: 3, kind: Value, content: Plain,
        purpose: Guard, conflict: Merges("creator"), authority: MarkersOnly, markers: &[],
        missed: Unmarked, restates: Neither, imported: false, creation: Separate, deletion: Removed,
        undelete: Lost, preview: Copied, shown: None, creator: None, limits: NoQuota,
        access: Neutral, names: NoName, implies: NoFact, serves: IfEqual,
    }
}
