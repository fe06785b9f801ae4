//! SAML providers of an account.

use expect_test::expect;
use identity::{Reply, iam::saml_provider::EncryptionMode};

use crate::{
    history::{History, check_history},
    parse::parse,
};

#[test]
fn a_provider_is_its_metadata() {
    check_history(
        "root CreateSAMLProvider idp certificate-1.pem
        quiet root CreateSAMLProvider idp metadata-1.xml team=a
        root CreateSAMLProvider IDP metadata-1.xml
        root UpdateSAMLProvider idp certificate-1.pem
        root UpdateSAMLProvider idp metadata-2.xml
        root UpdateSAMLProvider other metadata-2.xml
        root ListSAMLProviderTags idp
        quiet root TagSAMLProvider idp a=b
        quiet root UntagSAMLProvider idp team
        root ListSAMLProviderTags idp
        root GetSAMLProvider Idp
        root GetSAMLProvider arn:aws:iam::222222222222:saml-provider/idp
        root DeleteSAMLProvider idp
        root DeleteSAMLProvider idp
        root ListSAMLProviders",
        expect![[r#"
            root CreateSAMLProvider idp certificate-1.pem
                Provider(Metadata { line: 17, cause: "text is outside the root element" })
            root CreateSAMLProvider IDP metadata-1.xml
                EntityAlreadyExists { noun: SamlProvider, name: "IDP" }
            root UpdateSAMLProvider idp certificate-1.pem
                Provider(Metadata { line: 17, cause: "text is outside the root element" })
            root UpdateSAMLProvider idp metadata-2.xml
                UpdateSAMLProvider(Arn { text: "arn:aws:iam::123456789012:saml-provider/idp", colons: [3, 7, 11, 12, 25] })
            root UpdateSAMLProvider other metadata-2.xml
                NoSuchEntity { noun: SamlProvider, name: "arn:aws:iam::123456789012:saml-provider/other" }
            root ListSAMLProviderTags idp
                ListSAMLProviderTags(Listing { items: [Tag { key: TagKey("team"), value: TagValue("a") }], next: None })
            root ListSAMLProviderTags idp
                ListSAMLProviderTags(Listing { items: [Tag { key: TagKey("a"), value: TagValue("b") }], next: None })
            root GetSAMLProvider Idp
                NoSuchEntity { noun: SamlProvider, name: "arn:aws:iam::123456789012:saml-provider/Idp" }
            root GetSAMLProvider arn:aws:iam::222222222222:saml-provider/idp
                NoSuchEntity { noun: SamlProvider, name: "arn:aws:iam::222222222222:saml-provider/idp" }
            root DeleteSAMLProvider idp
                done
            root DeleteSAMLProvider idp
                NoSuchEntity { noun: SamlProvider, name: "arn:aws:iam::123456789012:saml-provider/idp" }
            root ListSAMLProviders
                ListSAMLProviders([])
        "#]],
    );
    let mut history = History::new();
    let said = history.run(
        "root CreateSAMLProvider idp metadata-1.xml
        root UpdateSAMLProvider idp metadata-2.xml
        root GetSAMLProvider idp",
    );
    assert!(said.contains("https://idp2.example.com"), "{said}");
}

#[test]
fn a_document_has_a_limit() {
    let mut history = History::new();
    let metadata = include_str!("../../testdata/metadata-1.xml");
    let fill = |bytes: usize| {
        // The words of a step are split at spaces.
        let metadata = metadata.replace(['\n', ' '], "\u{9}");
        let comment = "x".repeat(bytes - metadata.len() - "<!---->".len());
        format!("root CreateSAMLProvider idp {metadata}<!--{comment}-->")
    };
    assert!(history.run(&fill(131_073)).contains("LimitExceeded { quota: SamlMetadataSize"));
    assert!(history.run(&fill(131_072)).contains("CreateSAMLProvider("));
}

/// The ids of a provider's private keys, and whether its assertions must be encrypted.
pub(crate) fn encryption(history: &mut History) -> (Vec<String>, Option<EncryptionMode>) {
    let reply = history.call(0, "root", &parse("GetSAMLProvider", &["idp"], &[]));
    let Ok(Reply::GetSAMLProvider(provider)) = reply else { panic!("{reply:?}") };
    (provider.private_keys.into_iter().map(|key| key.id).collect(), provider.encryption)
}

#[test]
fn private_keys_are_replaced_one_by_one() {
    let mut history = History::new();
    history.run("root CreateSAMLProvider idp metadata-1.xml");
    assert_eq!(encryption(&mut history), (Vec::new(), None));
    history.run("root UpdateSAMLProvider idp key:certificate-1.key encryption:Allowed");
    let (first, mode) = encryption(&mut history);
    assert_eq!((first.len(), mode), (1, Some(EncryptionMode::Allowed)));
    history.skip(1);
    history.run("root UpdateSAMLProvider idp key:certificate-2.key");
    let (both, _) = encryption(&mut history);
    assert_eq!((both.len(), &both[0]), (2, &first[0]));
    for id in &both {
        let fits = (22..=64).contains(&id.len());
        let known = id.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit());
        assert!(fits && known, "AWS: privateKeyIdType: {id}");
    }
    // There is room for one that comes with the removal of another.
    let replace = "key:certificate-1.pkcs1.key encryption:Required";
    history.run(&format!("root UpdateSAMLProvider idp nokey:{} {replace}", first[0]));
    let (after, mode) = encryption(&mut history);
    assert_eq!((after.len(), &after[0], mode), (2, &both[1], Some(EncryptionMode::Required)));
    let said = history.run(&format!("root UpdateSAMLProvider idp nokey:{}", first[0]));
    assert!(said.contains("NoSuchEntity { noun: SamlPrivateKey"), "{said}");
    for id in after {
        history.run(&format!("root UpdateSAMLProvider idp nokey:{id}"));
    }
    assert_eq!(encryption(&mut history), (Vec::new(), Some(EncryptionMode::Required)));
}

#[test]
fn a_private_key_is_one_that_decrypts() {
    check_history(
        "root CreateSAMLProvider idp metadata-1.xml key:certificate-3.key
        quiet root CreateSAMLProvider idp metadata-1.xml key:certificate-1.key
        root UpdateSAMLProvider idp key:certificate-1.encrypted.key
        root UpdateSAMLProvider idp key:certificate-1.pem",
        expect![[r#"
            root CreateSAMLProvider idp metadata-1.xml key:certificate-3.key
                UnusableSamlKey
            root UpdateSAMLProvider idp key:certificate-1.encrypted.key
                UnusableSamlKey
            root UpdateSAMLProvider idp key:certificate-1.pem
                UnusableSamlKey
        "#]],
    );
}

#[test]
fn where_it_is_contested_whether_assertions_must_be_encrypted_they_must() {
    check_history(
        "quiet root CreateSAMLProvider idp metadata-1.xml
        sync
        quiet a: root UpdateSAMLProvider idp encryption:Allowed key:certificate-1.key
        quiet b: root UpdateSAMLProvider idp encryption:Required key:certificate-2.key
        sync
        conflicts
        root Resolve saml_encryption_mode 1
        conflicts",
        expect![[r#"
            conflicts
                saml_encryption_mode: SAML provider idp, mode of encryption
                  node 1, 123456789012:root, UpdateSAMLProvider: Allowed
                  node 2, 123456789012:root, UpdateSAMLProvider: Required
                  withheld: sessions for assertions that are not encrypted
                  1: iam:UpdateSAMLProvider
                  2: iam:UpdateSAMLProvider
            root Resolve saml_encryption_mode 1
                done
            conflicts
                none
        "#]],
    );
}

#[test]
fn documents_that_were_set_at_once_are_a_conflict() {
    check_history(
        "quiet root CreateSAMLProvider idp metadata-1.xml
        sync
        quiet a: root UpdateSAMLProvider idp metadata-1.xml
        quiet b: root UpdateSAMLProvider idp metadata-2.xml
        sync
        conflicts
        root Resolve saml_metadata 2
        conflicts
        sync
        quiet a: root UpdateSAMLProvider idp metadata-1.xml
        quiet b: root DeleteSAMLProvider idp
        sync
        conflicts
        root UpdateSAMLProvider idp metadata-1.xml
        root Resolve existence remove
        sync
        conflicts
        quiet a: root CreateSAMLProvider idp metadata-1.xml
        quiet b: root CreateSAMLProvider idp metadata-2.xml
        sync
        conflicts",
        expect![[r#"
            conflicts
                saml_metadata: SAML provider idp, metadata
                  node 1, 123456789012:root, UpdateSAMLProvider: valid until 2090-01-01T00:00:00Z
                  node 2, 123456789012:root, UpdateSAMLProvider: valid until 2120-01-01T00:00:00Z
                  withheld: sessions for its assertions
                  1: iam:UpdateSAMLProvider
                  2: iam:UpdateSAMLProvider
            root Resolve saml_metadata 2
                done
            conflicts
                none
            conflicts
                existence: SAML provider idp, whether it exists
                  node 1, 123456789012:root, UpdateSAMLProvider: made at T
                  node 2, 123456789012:root, DeleteSAMLProvider: removed
                  withheld: its allows; its denies still apply
                  remove: iam:DeleteSAMLProvider
                saml_metadata: SAML provider idp, metadata
                  node 1, 123456789012:root, UpdateSAMLProvider: valid until 2090-01-01T00:00:00Z
                  node 2, 123456789012:root, DeleteSAMLProvider: removed
                  withheld: sessions for its assertions
                  1: iam:UpdateSAMLProvider
            root UpdateSAMLProvider idp metadata-1.xml
                ConcurrentModification { noun: SamlProvider, name: "arn:aws:iam::123456789012:saml-provider/idp" }
            root Resolve existence remove
                done
            conflicts
                none
            conflicts
                rivals: SAML provider idp, the name `idp`
                  node 1, 123456789012:root, CreateSAMLProvider: arn:aws:iam::123456789012:saml-provider/idp ID
                  node 2, 123456789012:root, CreateSAMLProvider: arn:aws:iam::123456789012:saml-provider/idp ID
                  withheld: their allows, and additions to them; their denies apply
                  by a call: iam:DeleteSAMLProvider
        "#]],
    );
}
