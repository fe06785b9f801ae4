"""One successful call of every action that Writ has, in an order that lets each succeed.

Must not know: what the answers must look like.
"""

import json

from support.cluster import ROOT, eventually
from support.totp import Device

STATEMENT = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}
POLICY = json.dumps({"Version": "2012-10-17", "Statement": STATEMENT})
TAGS = [{"Key": "team", "Value": "a"}, {"Key": "cost", "Value": "b"}]
ADMINISTRATOR = "arn:aws:iam::aws:policy/AdministratorAccess"
READ_ONLY = "arn:aws:iam::aws:policy/ReadOnlyAccess"
CONTEXT = {
    "SubjectSourceKey": "sub",
    "SubjectTypeValue": "user",
    "KeyDefinitionList": [{"SourceKey": "iss", "TargetKey": "issuer"}],
}


def trust(principal: str) -> str:
    """A trust policy that lets a principal do everything with a role."""
    actions = ["sts:AssumeRole", "sts:TagSession", "sts:SetSourceIdentity"]
    statement = {"Effect": "Allow", "Principal": {"AWS": principal}, "Action": actions}
    return json.dumps({"Version": "2012-10-17", "Statement": statement})


def journey(call, refusal, account, member, issuer, idp):
    """Calls every action as the administrator, by `call(action, credentials=None, **params)`.

    `refusal` calls in the same way and gives the members of the refusal. `member` is an account that
    `account` manages. `issuer` signs tokens, and `idp` SAML assertions.
    """
    users(call)
    groups(call)
    roles(call, account)
    instance_profiles(call)
    arn = policies(call)
    attachments(call, arn)
    boundaries(call, arn)
    for kind in ("User", "Group", "Role"):
        inline(call, kind)
    simulations(call, account)
    access_keys(call)
    passwords(call)
    ssh_public_keys(call)
    signing_certificates(call)
    service_credentials(call)
    server_certificates(call)
    oidc_providers(call, account)
    saml_providers(call, account)
    mfa_devices(call)
    delegation(call, account)
    tags(call, arn, account)
    account_calls(call)
    credential_report(call)
    service_linked_roles(call)
    role_templates(call, account)
    last_accessed(call, arn, account)
    sts(call, refusal, account)
    web_identity(call, issuer)
    saml_assertion(call, account, idp)
    outbound_federation(call)
    root_access(call, account, member)
    deletions(call, arn, account)


def users(call):
    """Users: `walked` stays to the end."""
    call("CreateUser", UserName="first", Path="/walk/", Tags=TAGS)
    call("CreateUser", UserName="other", PermissionsBoundary=ADMINISTRATOR)
    call("UpdateUser", UserName="first", NewUserName="walked", NewPath="/walked/")
    call("GetUser", UserName="walked")
    page = call("ListUsers", MaxItems=1)
    call("ListUsers", PathPrefix="/", Marker=page["Marker"])


def groups(call):
    """Groups: `walked` stays to the end, with the user in it."""
    call("CreateGroup", GroupName="first", Path="/walk/")
    call("UpdateGroup", GroupName="first", NewGroupName="walked", NewPath="/walked/")
    call("AddUserToGroup", GroupName="walked", UserName="walked")
    call("AddUserToGroup", GroupName="walked", UserName="other")
    call("CreateGroup", GroupName="more")
    call("AddUserToGroup", GroupName="more", UserName="walked")
    page = call("GetGroup", GroupName="walked", MaxItems=1)
    call("GetGroup", GroupName="walked", Marker=page["Marker"])
    page = call("ListGroups", MaxItems=1)
    call("ListGroups", Marker=page["Marker"])
    page = call("ListGroupsForUser", UserName="walked", MaxItems=1)
    call("ListGroupsForUser", UserName="walked", Marker=page["Marker"])
    call("RemoveUserFromGroup", GroupName="walked", UserName="other")


def roles(call, account):
    """Roles: `walked` stays to the end."""
    call(
        "CreateRole",
        RoleName="walked",
        Path="/walk/",
        AssumeRolePolicyDocument=trust(account),
        Description="for a walk",
        MaxSessionDuration=7200,
        Tags=TAGS,
    )
    call(
        "CreateRole",
        RoleName="other",
        AssumeRolePolicyDocument=trust(account),
        PermissionsBoundary=ADMINISTRATOR,
    )
    call("UpdateRole", RoleName="walked", Description="", MaxSessionDuration=3600)
    call("UpdateRoleDescription", RoleName="walked", Description="walks")
    call("UpdateAssumeRolePolicy", RoleName="walked", PolicyDocument=trust(account))
    call("GetRole", RoleName="walked")
    page = call("ListRoles", MaxItems=1)
    call("ListRoles", Marker=page["Marker"])


def instance_profiles(call):
    """Instance profiles: `walked` stays to the end, with the role in it."""
    call("CreateInstanceProfile", InstanceProfileName="walked", Path="/walk/", Tags=TAGS)
    call("CreateInstanceProfile", InstanceProfileName="other")
    for profile in ("walked", "other"):
        named = {"InstanceProfileName": profile, "RoleName": "walked"}
        call("AddRoleToInstanceProfile", **named)
    call("GetInstanceProfile", InstanceProfileName="walked")
    page = call("ListInstanceProfiles", MaxItems=1)
    call("ListInstanceProfiles", PathPrefix="/", Marker=page["Marker"])
    page = call("ListInstanceProfilesForRole", RoleName="walked", MaxItems=1)
    call("ListInstanceProfilesForRole", RoleName="walked", Marker=page["Marker"])
    call("RemoveRoleFromInstanceProfile", InstanceProfileName="other", RoleName="walked")
    call("DeleteInstanceProfile", InstanceProfileName="other")


def policies(call) -> str:
    """A managed policy with two versions, which stays to the end; its ARN."""
    created = call(
        "CreatePolicy",
        PolicyName="walked",
        Path="/walk/",
        PolicyDocument=POLICY,
        Description="reads",
        Tags=TAGS,
    )
    arn = created["Policy"]["Arn"]
    call("CreatePolicyVersion", PolicyArn=arn, PolicyDocument=POLICY, SetAsDefault=False)
    call("CreatePolicyVersion", PolicyArn=arn, PolicyDocument=POLICY, SetAsDefault=True)
    call("SetDefaultPolicyVersion", PolicyArn=arn, VersionId="v2")
    call("DeletePolicyVersion", PolicyArn=arn, VersionId="v3")
    call("GetPolicy", PolicyArn=arn)
    call("GetPolicyVersion", PolicyArn=arn, VersionId="v1")
    page = call("ListPolicyVersions", PolicyArn=arn, MaxItems=1)
    call("ListPolicyVersions", PolicyArn=arn, Marker=page["Marker"])
    page = call("ListPolicies", Scope="All", OnlyAttached=False, MaxItems=1)
    call("ListPolicies", Marker=page["Marker"])
    call("ListPolicies", Scope="Local", PathPrefix="/walk/")
    return arn


def attachments(call, arn):
    """Attaches the policy to a user, a group and a role, where it stays."""
    for kind in ("User", "Group", "Role"):
        named = {f"{kind}Name": "walked"}
        for policy in (arn, READ_ONLY):
            call(f"Attach{kind}Policy", **named, PolicyArn=policy)
        page = call(f"ListAttached{kind}Policies", **named, MaxItems=1)
        call(f"ListAttached{kind}Policies", **named, PathPrefix="/", Marker=page["Marker"])
        call(f"Detach{kind}Policy", **named, PolicyArn=READ_ONLY)
    page = call("ListEntitiesForPolicy", PolicyArn=arn, MaxItems=1)
    call("ListEntitiesForPolicy", PolicyArn=arn, Marker=page["Marker"])
    for kind in ("User", "Group", "Role"):
        call("ListEntitiesForPolicy", PolicyArn=arn, EntityFilter=kind, PathPrefix="/")


def boundaries(call, arn):
    """Permissions boundaries of a user and a role; both stay bounded by the administrator's."""
    for kind in ("User", "Role"):
        named = {f"{kind}Name": "other"}
        call(f"Put{kind}PermissionsBoundary", **named, PermissionsBoundary=arn)
        call(f"Get{kind}", **named)
    for usage in ("PermissionsPolicy", "PermissionsBoundary"):
        call("ListEntitiesForPolicy", PolicyArn=arn, PolicyUsageFilter=usage)
        call("ListPolicies", PolicyUsageFilter=usage)
    for kind in ("User", "Role"):
        named = {f"{kind}Name": "other"}
        call(f"Delete{kind}PermissionsBoundary", **named)
        call(f"Put{kind}PermissionsBoundary", **named, PermissionsBoundary=ADMINISTRATOR)


def inline(call, kind):
    """Inline policies of one kind of principal; one stays."""
    named = {f"{kind}Name": "walked"}
    for name in ("first", "second"):
        call(f"Put{kind}Policy", **named, PolicyName=name, PolicyDocument=POLICY)
    call(f"Get{kind}Policy", **named, PolicyName="first")
    page = call(f"List{kind}Policies", **named, MaxItems=1)
    call(f"List{kind}Policies", **named, Marker=page["Marker"])
    call(f"Delete{kind}Policy", **named, PolicyName="second")


def simulations(call, account):
    """What policies would decide, with one condition key that nobody gives."""
    condition = {"Condition": {"StringEquals": {"s3:prefix": "a", "s3:delimiter": "/"}}}
    policy = json.dumps({"Version": "2012-10-17", "Statement": STATEMENT | condition})
    source = f"arn:aws:iam::{account}:user/walked/walked"
    asked = {
        "PolicyInputList": [policy, POLICY],
        "PermissionsBoundaryPolicyInputList": [POLICY],
        "ActionNames": ["s3:GetObject", "s3:PutObject"],
        "ResourceArns": ["arn:aws:s3:::bucket/key"],
        "ContextEntries": [
            {
                "ContextKeyName": "s3:prefix",
                "ContextKeyValues": ["a"],
                "ContextKeyType": "string",
            }
        ],
        "ResourcePolicy": json.dumps(
            {
                "Version": "2012-10-17",
                "Statement": {
                    "Effect": "Allow",
                    "Principal": {"AWS": source},
                    "Action": "s3:GetObject",
                    "Resource": "*",
                },
            }
        ),
        "ResourceOwner": "arn:aws:iam::222222222222:root",
        "CallerArn": source,
        "MaxItems": 1,
    }
    rail = json.dumps({"Version": "2012-10-17", "Statement": STATEMENT | {"Action": "s3:*"}})
    levels = [{"ServiceControlPolicyInputList": [rail]}]
    inline = {"PolicyName": "first", "AttachmentType": "user", "AttachmentName": "walked"}
    excluded = [{"PolicyType": "scp"}, {"PolicyArn": READ_ONLY}, {"InlinePolicyIdentifier": inline}]
    for action, named in (
        ("SimulateCustomPolicy", {"OrderedOrganizationPolicyInputList": levels}),
        ("SimulatePrincipalPolicy", {"PolicySourceArn": source, "PolicyExclusionList": excluded}),
    ):
        page = call(action, **named, **asked)
        result = page["EvaluationResults"][0]
        assert result["EvalDecision"] == "allowed", result
        [specific] = result["ResourceSpecificResults"]
        assert specific["EvalResourceDecision"] == "allowed", specific
        assert specific["MissingContextValues"] == ["s3:delimiter"], specific
        kinds = {matched["SourcePolicyType"] for matched in specific["MatchedStatements"]}
        assert {"none", "resource"} <= kinds, specific
        sides = ("IAM Policy", "Permissions Boundary Policy", "Resource Policy")
        assert result["EvalDecisionDetails"] == dict.fromkeys(sides, "allowed"), result
        assert specific["EvalDecisionDetails"] == result["EvalDecisionDetails"], specific
        page = call(action, **named, **asked, Marker=page["Marker"])
        result = page["EvaluationResults"][0]
        assert result["EvalDecision"] == "implicitDeny", result
        assert result["EvalDecisionDetails"]["Resource Policy"] == "implicitDeny", result
    for action, named in (
        ("GetContextKeysForCustomPolicy", {}),
        ("GetContextKeysForPrincipalPolicy", {"PolicySourceArn": source}),
    ):
        keys = call(action, **named, PolicyInputList=[policy])["ContextKeyNames"]
        assert {"s3:prefix", "s3:delimiter"} <= set(keys), keys


def access_keys(call):
    """The user's access keys; none stays."""
    key = call("CreateAccessKey", UserName="walked")["AccessKey"]["AccessKeyId"]
    other = call("CreateAccessKey", UserName="walked")["AccessKey"]["AccessKeyId"]
    page = call("ListAccessKeys", UserName="walked", MaxItems=1)
    call("ListAccessKeys", UserName="walked", Marker=page["Marker"])
    call("UpdateAccessKey", UserName="walked", AccessKeyId=key, Status="Inactive")
    for one in (key, other):
        call("DeleteAccessKey", UserName="walked", AccessKeyId=one)


def text(name: str) -> str:
    """A key or certificate of the unit tests."""
    return (ROOT / "crates/identity/testdata" / name).read_text()


def ssh_public_keys(call):
    """The user's SSH public keys; none stays."""
    named = {"UserName": "walked"}
    ids = [
        call("UploadSSHPublicKey", **named, SSHPublicKeyBody=text(name))["SSHPublicKey"]["SSHPublicKeyId"]
        for name in ("ssh-1.pub", "ssh-2.pub")
    ]
    page = call("ListSSHPublicKeys", **named, MaxItems=1)
    call("ListSSHPublicKeys", **named, Marker=page["Marker"])
    call("UpdateSSHPublicKey", **named, SSHPublicKeyId=ids[0], Status="Inactive")
    for encoding in ("SSH", "PEM"):
        call("GetSSHPublicKey", **named, SSHPublicKeyId=ids[0], Encoding=encoding)
    for one in ids:
        call("DeleteSSHPublicKey", **named, SSHPublicKeyId=one)


def signing_certificates(call):
    """The user's signing certificates; none stays."""
    named = {"UserName": "walked"}
    ids = [
        call("UploadSigningCertificate", **named, CertificateBody=text(name))["Certificate"]["CertificateId"]
        for name in ("certificate-1.pem", "certificate-2.pem")
    ]
    page = call("ListSigningCertificates", **named, MaxItems=1)
    call("ListSigningCertificates", **named, Marker=page["Marker"])
    call("UpdateSigningCertificate", **named, CertificateId=ids[0], Status="Inactive")
    for one in ids:
        call("DeleteSigningCertificate", **named, CertificateId=one)


def service_credentials(call):
    """The user's service-specific credentials; none stays."""
    named = {"UserName": "walked"}
    ids = []
    for service, age in (("codecommit", {}), ("bedrock", {"CredentialAgeDays": 1})):
        service = {"ServiceName": f"{service}.amazonaws.com"}
        made = call("CreateServiceSpecificCredential", **named, **service, **age)
        ids.append(made["ServiceSpecificCredential"]["ServiceSpecificCredentialId"])
    call("ListServiceSpecificCredentials", **named, ServiceName="codecommit.amazonaws.com")
    page = call("ListServiceSpecificCredentials", AllUsers=True, MaxItems=1)
    call("ListServiceSpecificCredentials", AllUsers=True, Marker=page["Marker"])
    for one in ids:
        one = {"ServiceSpecificCredentialId": one}
        call("ResetServiceSpecificCredential", **named, **one)
        call("UpdateServiceSpecificCredential", **named, **one, Status="Inactive")
        call("DeleteServiceSpecificCredential", **named, **one)


def server_certificates(call):
    """Server certificates: `walked` stays to the end."""
    issued = {
        "CertificateBody": text("issued.pem"),
        "PrivateKey": text("issued.key"),
        "CertificateChain": text("issued.chain.pem"),
    }
    call("UploadServerCertificate", ServerCertificateName="first", Path="/walk/", Tags=TAGS, **issued)
    bare = {"CertificateBody": text("certificate-3.pem"), "PrivateKey": text("certificate-3.key")}
    call("UploadServerCertificate", ServerCertificateName="other", **bare)
    renamed = {"NewServerCertificateName": "walked", "NewPath": "/walked/"}
    call("UpdateServerCertificate", ServerCertificateName="first", **renamed)
    call("GetServerCertificate", ServerCertificateName="walked")
    page = call("ListServerCertificates", PathPrefix="/", MaxItems=1)
    call("ListServerCertificates", Marker=page["Marker"])
    call("DeleteServerCertificate", ServerCertificateName="other")


def oidc_providers(call, account):
    """OpenID Connect providers; none stays."""
    arn = f"arn:aws:iam::{account}:oidc-provider/idp.example.com/walk"
    named = {"OpenIDConnectProviderArn": arn}
    given = {"ClientIDList": ["walk"], "ThumbprintList": ["0" * 40], "Tags": TAGS}
    call("CreateOpenIDConnectProvider", Url="https://idp.example.com/walk", **given)
    call("AddClientIDToOpenIDConnectProvider", **named, ClientID="other")
    call("RemoveClientIDFromOpenIDConnectProvider", **named, ClientID="other")
    call("UpdateOpenIDConnectProviderThumbprint", **named, ThumbprintList=["1" * 40])
    call("UpdateOpenIDConnectProvider", **named, ContextProvider=CONTEXT)
    call("GetOpenIDConnectProvider", **named)
    call("ListOpenIDConnectProviders")
    tag(call, "OpenIDConnectProvider", named)
    call("DeleteOpenIDConnectProvider", **named)


def saml_providers(call, account):
    """SAML providers; none stays."""
    named = {"SAMLProviderArn": f"arn:aws:iam::{account}:saml-provider/walk"}
    key, other = text("certificate-1.key"), text("certificate-2.key")
    sealed = {"AddPrivateKey": key, "AssertionEncryptionMode": "Allowed"}
    metadata = text("metadata-1.xml")
    call("CreateSAMLProvider", Name="walk", SAMLMetadataDocument=metadata, Tags=TAGS, **sealed)
    call("UpdateSAMLProvider", **named, SAMLMetadataDocument=text("metadata-2.xml"))
    call("UpdateSAMLProvider", **named, AddPrivateKey=other, AssertionEncryptionMode="Required")
    context = {"SubjectSourceKey": "sub", "SubjectTypeSourceKey": "kind"}
    call("UpdateSAMLProvider", **named, ContextProvider=context)
    keys = call("GetSAMLProvider", **named)["PrivateKeyList"]
    call("UpdateSAMLProvider", **named, RemovePrivateKey=keys[0]["KeyId"])
    call("ListSAMLProviders")
    tag(call, "SAMLProvider", named)
    call("DeleteSAMLProvider", **named)


def delegation(call, account):
    """Delegation requests, which the account makes to itself; they stay."""
    statement = {**STATEMENT, "Resource": "arn:aws:s3:::@{bucket}/*"}
    document = json.dumps({"Version": "2012-10-17", "Statement": statement})
    arn = call("CreatePolicy", PolicyName="template", PolicyDocument=document)["Policy"]["Arn"]
    parameter = {"Name": "bucket", "Values": ["a", "b"], "Type": "stringList"}
    asked = {
        "Description": "backups",
        "Permissions": {"PolicyTemplateArn": arn, "Parameters": [parameter]},
        "RequestMessage": "again",
        "RedirectUrl": "https://backup.example.com/done",
        "NotificationChannel": "none",
        "SessionDuration": 900,
    }
    for workflow in ("accepted", "rejected"):
        made = call("CreateDelegationRequest", RequestorWorkflowId=workflow, **asked)
        named = {"DelegationRequestId": made["DelegationRequestId"]}
        call("AssociateDelegationRequest", **named)
        call("UpdateDelegationRequest", **named, Notes="please")
        if workflow == "accepted":
            call("AcceptDelegationRequest", **named)
            call("SendDelegationToken", **named)
            call("GetDelegatedAccessToken", TradeInToken=made["DelegationRequestId"])
        else:
            call("RejectDelegationRequest", **named, Notes="no")
        call("GetDelegationRequest", **named, DelegationPermissionCheck=True)
    call("ListDelegationRequests", MaxItems=1)
    entity = f"arn:aws:iam::{account}:delegation-request/{named['DelegationRequestId']}"
    call("GetHumanReadableSummary", EntityArn=entity)
    call("DeletePolicy", PolicyArn=arn)


def mfa_devices(call):
    """MFA devices: `walked` stays to the end."""
    tagged = {"Path": "/walk/", "Tags": TAGS}
    for name, others in (("walked", {}), ("other", tagged)):
        made = call("CreateVirtualMFADevice", VirtualMFADeviceName=name, **others)
        device = Device(made["VirtualMFADevice"])
        named = {"UserName": "walked", "SerialNumber": device.serial}
        call("EnableMFADevice", **named, **device.two_codes())
        call("ResyncMFADevice", **named, **device.two_codes())
    call("GetMFADevice", SerialNumber=device.serial, UserName="walked")
    page = call("ListMFADevices", UserName="walked", MaxItems=1)
    call("ListMFADevices", UserName="walked", Marker=page["Marker"])
    page = call("ListVirtualMFADevices", MaxItems=1)
    call("ListVirtualMFADevices", AssignmentStatus="Any", Marker=page["Marker"])
    for device in call("ListMFADevices", UserName="walked")["MFADevices"]:
        call("DeactivateMFADevice", UserName="walked", SerialNumber=device["SerialNumber"])
    call("DeleteVirtualMFADevice", SerialNumber=named["SerialNumber"])


def passwords(call):
    """The account's password policy and a user's password; neither stays."""
    call(
        "UpdateAccountPasswordPolicy",
        MinimumPasswordLength=14,
        RequireSymbols=True,
        RequireNumbers=True,
        RequireUppercaseCharacters=True,
        RequireLowercaseCharacters=True,
        AllowUsersToChangePassword=True,
        MaxPasswordAge=90,
        PasswordReusePrevention=24,
        HardExpiry=True,
    )
    call("GetAccountPasswordPolicy")
    first, second, third = (f"Correct-{n}-horse" for n in (1, 2, 3))
    call("CreateLoginProfile", UserName="walked", Password=first, PasswordResetRequired=True)
    call("GetLoginProfile", UserName="walked")
    call("UpdateLoginProfile", UserName="walked", Password=second)
    key = call("CreateAccessKey", UserName="walked")["AccessKey"]
    call("ChangePassword", credentials=key, OldPassword=second, NewPassword=third)
    call("DeleteAccessKey", UserName="walked", AccessKeyId=key["AccessKeyId"])
    call("DeleteLoginProfile", UserName="walked")
    call("DeleteAccountPasswordPolicy")


def tags(call, arn, account):
    """Tags of what has a name or an ARN."""
    for kind, named in (
        ("User", {"UserName": "walked"}),
        ("Role", {"RoleName": "walked"}),
        ("InstanceProfile", {"InstanceProfileName": "walked"}),
        ("ServerCertificate", {"ServerCertificateName": "walked"}),
        ("MFADevice", {"SerialNumber": f"arn:aws:iam::{account}:mfa/walked"}),
        ("Policy", {"PolicyArn": arn}),
    ):
        tag(call, kind, named)


def tag(call, kind, named):
    """Tags of one of a kind."""
    call(f"Tag{kind}", **named, Tags=TAGS)
    page = call(f"List{kind}Tags", **named, MaxItems=1)
    call(f"List{kind}Tags", **named, Marker=page["Marker"])
    call(f"Untag{kind}", **named, TagKeys=["cost"])


def last_accessed(call, policy, account):
    """What a user and a role last used, and which policies let them."""
    administrator = {"UserName": "walked", "PolicyArn": ADMINISTRATOR}
    call("AttachUserPolicy", **administrator)
    key = call("CreateAccessKey", UserName="walked")["AccessKey"]
    named = {"RoleArn": f"arn:aws:iam::{account}:role/walk/walked", "RoleSessionName": "walk"}
    session = call("AssumeRole", credentials=key, **named)["Credentials"]
    call("GetCallerIdentity", credentials=session)
    user = {"Arn": f"arn:aws:iam::{account}:user/walked/walked"}
    generated = call("GenerateServiceLastAccessedDetails", **user, Granularity="ACTION_LEVEL")
    job = {"JobId": generated["JobId"]}

    def noted():
        role = call("GetRole", RoleName="walked")["Role"]
        one = {**job, "ServiceNamespace": "sts"}
        [entity] = call("GetServiceLastAccessedDetailsWithEntities", **one)["EntityDetailsList"]
        return "LastUsedDate" in role["RoleLastUsed"] and "LastAuthenticated" in entity

    eventually(noted, 20, "the uses")
    call("GetServiceLastAccessedDetails", **job)
    page = call("GetServiceLastAccessedDetails", **job, MaxItems=1)
    call("GetServiceLastAccessedDetails", **job, Marker=page["Marker"])
    generated = call("GenerateServiceLastAccessedDetails", Arn=policy)
    one = {"JobId": generated["JobId"], "ServiceNamespace": "s3"}
    page = call("GetServiceLastAccessedDetailsWithEntities", **one, MaxItems=1)
    call("GetServiceLastAccessedDetailsWithEntities", **one, Marker=page["Marker"])
    asked = {**user, "ServiceNamespaces": ["s3", *(f"x{number}" for number in range(100))]}
    page = call("ListPoliciesGrantingServiceAccess", **asked)
    call("ListPoliciesGrantingServiceAccess", **asked, Marker=page["Marker"])
    call("DeleteAccessKey", UserName="walked", AccessKeyId=key["AccessKeyId"])
    call("DetachUserPolicy", **administrator)


def service_linked_roles(call):
    """Roles of services; none stays."""
    named = {"AWSServiceName": "autoscaling.amazonaws.com", "CustomSuffix": "walk"}
    role = call("CreateServiceLinkedRole", **named, Description="scales")["Role"]
    task = call("DeleteServiceLinkedRole", RoleName=role["RoleName"])["DeletionTaskId"]
    status = call("GetServiceLinkedRoleDeletionStatus", DeletionTaskId=task)
    assert status["Status"] == "SUCCEEDED", status


def role_templates(call, account):
    """Roles from templates; none stays, and neither does the account's property."""
    [auditor, workload] = (
        f"arn:aws:iam::aws:role-template/writ/{name}RoleTemplate:1"
        for name in ("Auditor", "BucketWorkload")
    )
    for template in (auditor, workload):
        call("GetRoleTemplateVersion", TemplateArn=template, MinorVersion=0)
    values = {"AuditorAccountId": {"Values": [account]}, "RoleName": {"Values": ["acquired"]}}
    asked = {"TemplateArn": auditor, "TemplateMinorVersion": 0, "ReplacementValues": values}
    role = call("AcquireRole", **asked)["Role"]
    assert call("AcquireRole", **asked)["Role"]["RoleId"] == role["RoleId"]
    source = call("GetRole", RoleName="acquired")["Role"]["SourceRoleTemplate"]
    assert source == {"TemplateArn": auditor, "TemplateMinorVersion": 0}, source
    call("DetachRolePolicy", RoleName="acquired", PolicyArn=READ_ONLY)
    call("DeleteRole", RoleName="acquired")
    for value in ("true", "false"):
        properties = {"RoleManager/Enabled": value}
        call("PutAccountProperties", Properties=properties)
        assert call("GetAccountProperties")["Properties"] == properties


def credential_report(call):
    """The account's credential report, at one node."""
    call("GenerateCredentialReport")
    call("GenerateCredentialReport")
    call("GetCredentialReport")


def account_calls(call):
    """The account as a whole."""
    call("CreateAccountAlias", AccountAlias="walked")
    call("ListAccountAliases")
    call("SetSecurityTokenServicePreferences", GlobalEndpointTokenVersion="v2Token")
    call("GetAccountSummary")
    page = call("GetAccountAuthorizationDetails", MaxItems=1)
    call("GetAccountAuthorizationDetails", Marker=page["Marker"])
    kinds = ["User", "Role", "Group", "LocalManagedPolicy", "AWSManagedPolicy"]
    call("GetAccountAuthorizationDetails", Filter=kinds)
    call("DeleteAccountAlias", AccountAlias="walked")


def sts(call, refusal, account):
    """Sessions, and what a denial says."""
    call("GetCallerIdentity")
    call("GetSessionToken", DurationSeconds=900)
    # The root user may not assume a role.
    call("AttachUserPolicy", UserName="other", PolicyArn=ADMINISTRATOR)
    key = call("CreateAccessKey", UserName="other")["AccessKey"]
    call(
        "AssumeRole",
        credentials=key,
        RoleArn=f"arn:aws:iam::{account}:role/walk/walked",
        RoleSessionName="walk",
        DurationSeconds=900,
        Policy=POLICY,
        PolicyArns=[{"arn": READ_ONLY}],
        Tags=TAGS,
        TransitiveTagKeys=["team"],
        ExternalId="walk",
        SourceIdentity="walker",
    )
    role = call("CreateRole", RoleName="scoped", AssumeRolePolicyDocument=trust(account))["Role"]
    call("AttachRolePolicy", RoleName="scoped", PolicyArn=ADMINISTRATOR)
    named = {"RoleArn": role["Arn"], "RoleSessionName": "walk", "SourceIdentity": "w" * 256}
    session = call("AssumeRole", credentials=key, **named)["Credentials"]
    call("GetScopedCredentials", credentials=session, Policy=POLICY)
    federated = call(
        "GetFederationToken",
        credentials=key,
        Name="walk",
        DurationSeconds=900,
        Policy=POLICY,
        PolicyArns=[{"arn": READ_ONLY}],
        Tags=TAGS,
    )["Credentials"]
    call("GetAccessKeyInfo", AccessKeyId=federated["AccessKeyId"])
    call("GetAccessKeyInfo", AccessKeyId=key["AccessKeyId"])
    # Its use is written down after it is answered.
    for _ in range(1000):
        told = call("GetAccessKeyLastUsed", AccessKeyId=key["AccessKeyId"])
        if "LastUsedDate" in told["AccessKeyLastUsed"]:
            break
    call("DetachUserPolicy", UserName="other", PolicyArn=ADMINISTRATOR)
    denied = refusal("ListUsers", credentials=key)
    decoded = call("DecodeAuthorizationMessage", EncodedMessage=denied["EncodedMessage"])
    organization_access(call, json.loads(decoded["DecodedMessage"])["context"], account)
    call("DeleteAccessKey", UserName="other", AccessKeyId=key["AccessKeyId"])


def organization_access(call, context, account):
    """What the managing account used, whose path a condition key tells."""
    keys = {item["key"]: item["values"]["items"] for item in context["conditions"]["items"]}
    [path] = (value["value"] for value in keys["aws:principalorgpaths"])
    whole = {"EntityPath": path.rstrip("/"), "OrganizationsPolicyId": "p-FullAWSAccess"}
    call("GenerateOrganizationsAccessReport", **whole)
    job = call("GenerateOrganizationsAccessReport", EntityPath=path + account)["JobId"]
    last = {"JobId": job, "SortKey": "LAST_AUTHENTICATED_TIME_DESCENDING"}
    page = call("GetOrganizationsAccessReport", **last, MaxItems=1)
    assert page["AccessDetails"][0]["EntityPath"] == f"{path}{account}/", page
    call("GetOrganizationsAccessReport", **last, Marker=page["Marker"])


def web_identity(call, issuer):
    """A session of whom an issuer vouches for; role and provider do not stay."""
    made = call("CreateOpenIDConnectProvider", Url=issuer.url, ClientIDList=["web"], ContextProvider=CONTEXT)
    named = {"OpenIDConnectProviderArn": made["OpenIDConnectProviderArn"]}
    actions = ["sts:AssumeRoleWithWebIdentity", "sts:SetSourceIdentity"]
    principal = {"Federated": made["OpenIDConnectProviderArn"]}
    statement = {"Effect": "Allow", "Principal": principal, "Action": actions}
    document = json.dumps({"Version": "2012-10-17", "Statement": statement})
    role = call("CreateRole", RoleName="federated", AssumeRolePolicyDocument=document)["Role"]
    call(
        "AssumeRoleWithWebIdentity",
        RoleArn=role["Arn"],
        RoleSessionName="walk",
        WebIdentityToken=issuer.token(**{"https://aws.amazon.com/source_identity": "walker"}),
        DurationSeconds=900,
        Policy=POLICY,
        PolicyArns=[{"arn": READ_ONLY}],
    )
    call("DeleteRole", RoleName="federated")
    call("DeleteOpenIDConnectProvider", **named)


def saml_assertion(call, account, idp):
    """A session of whom a SAML provider vouches for; role and provider do not stay."""
    call("CreateSAMLProvider", Name="federated", SAMLMetadataDocument=idp.metadata, ContextProvider=CONTEXT)
    provider = f"arn:aws:iam::{account}:saml-provider/federated"
    actions = ["sts:AssumeRoleWithSAML", "sts:SetSourceIdentity"]
    statement = {"Effect": "Allow", "Principal": {"Federated": provider}, "Action": actions}
    document = json.dumps({"Version": "2012-10-17", "Statement": statement})
    role = call("CreateRole", RoleName="federated", AssumeRolePolicyDocument=document)["Role"]
    said = {"Role": [f"{role['Arn']},{provider}"], "RoleSessionName": ["walk"]}
    call(
        "AssumeRoleWithSAML",
        RoleArn=role["Arn"],
        PrincipalArn=provider,
        SAMLAssertion=idp.response({**said, "SourceIdentity": ["walker"]}),
        DurationSeconds=900,
        Policy=POLICY,
        PolicyArns=[{"arn": READ_ONLY}],
    )
    call("DeleteRole", RoleName="federated")
    call("DeleteSAMLProvider", SAMLProviderArn=provider)


def outbound_federation(call):
    """A token for services outside; the account gives none in the end."""
    call("EnableOutboundWebIdentityFederation")
    call("GetOutboundWebIdentityFederationInfo")
    for algorithm in ("ES384", "RS256"):
        asked = {"Audience": ["a", "b"], "SigningAlgorithm": algorithm}
        call("GetWebIdentityToken", **asked, DurationSeconds=60, Tags=TAGS)
    call("DisableOutboundWebIdentityFederation")


def root_access(call, account, member):
    """A session of a member account's root user; no feature stays on."""
    for feature in ("RootCredentialsManagement", "RootSessions"):
        call(f"EnableOrganizations{feature}")
    call("ListOrganizationsFeatures")
    trusted = trust(f"arn:aws:iam::{account}:user/other")
    role = call("CreateRole", RoleName="manager", AssumeRolePolicyDocument=trusted)["Role"]
    call("AttachRolePolicy", RoleName="manager", PolicyArn=ADMINISTRATOR)
    key = call("CreateAccessKey", UserName="other")["AccessKey"]
    manager = call(
        "AssumeRole",
        credentials=key,
        RoleArn=role["Arn"],
        RoleSessionName="walk",
        SourceIdentity="walker",
    )["Credentials"]
    call(
        "AssumeRoot",
        credentials=manager,
        TargetPrincipal=member,
        TaskPolicyArn={"arn": "arn:aws:iam::aws:policy/root-task/IAMAuditRootUserCredentials"},
        DurationSeconds=900,
    )
    call("DeleteAccessKey", UserName="other", AccessKeyId=key["AccessKeyId"])
    call("DetachRolePolicy", RoleName="manager", PolicyArn=ADMINISTRATOR)
    call("DeleteRole", RoleName="manager")
    for feature in ("RootCredentialsManagement", "RootSessions"):
        call(f"DisableOrganizations{feature}")


def deletions(call, arn, account):
    """Takes apart what stayed."""
    for kind in ("User", "Group", "Role"):
        named = {f"{kind}Name": "walked"}
        call(f"Detach{kind}Policy", **named, PolicyArn=arn)
        call(f"Delete{kind}Policy", **named, PolicyName="first")
    for version in ("v1",):
        call("DeletePolicyVersion", PolicyArn=arn, VersionId=version)
    call("DeletePolicy", PolicyArn=arn)
    for group in ("walked", "more"):
        call("RemoveUserFromGroup", GroupName=group, UserName="walked")
        call("DeleteGroup", GroupName=group)
    call("RemoveRoleFromInstanceProfile", InstanceProfileName="walked", RoleName="walked")
    call("DeleteInstanceProfile", InstanceProfileName="walked")
    call("DeleteServerCertificate", ServerCertificateName="walked")
    call("DeleteVirtualMFADevice", SerialNumber=f"arn:aws:iam::{account}:mfa/walked")
    for user in ("walked", "other"):
        call("DeleteUser", UserName=user)
    for role in ("walked", "other"):
        call("DeleteRole", RoleName=role)
