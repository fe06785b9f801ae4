//! Policy documents, from text to statements. AWS: "Grammar of the IAM JSON policy language".
//!
//! **Invariants.** A [`Document`] was understood to its last element: whatever the language has and
//! this crate does not support is refused here. The text is kept as it came in.
//!
//! **Must not know:** who a document is attached to.

mod parser;

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use model::{UniqueId, limits::POLICY_DOCUMENT_CHARS_MAX};

use self::parser::Parser;
use crate::{
    ParseError, Principal, Problem,
    block::Block,
    kubernetes,
    pattern::{Pattern, Reading},
    privilege::{Author, Withheld},
    statement::{Actions, Effect, Statement},
};

/// What a document is used for, which decides the elements it must and must not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DocumentKind {
    /// A managed or inline policy, or a permissions boundary: has resources, no principals.
    Identity,
    /// A role's trust policy: has principals, no resources.
    Trust,
    /// A session policy: as [`DocumentKind::Identity`], but every ARN has all six fields.
    Session,
    /// A policy of a resource: has principals and resources. `NotPrincipal` is for denials.
    Resource,
}

impl DocumentKind {
    /// Whether its statements may allow whoever it is attached to. A trust policy's name no
    /// resource and would allow on every one; a resource policy's are about those they name.
    pub(crate) fn allows_its_owner(self) -> bool {
        match self {
            Self::Identity | Self::Session => true,
            Self::Trust | Self::Resource => false,
        }
    }
}

/// A policy document that was understood.
#[derive(Clone)]
pub struct Document {
    text: String,
    kind: DocumentKind,
    id: Option<String>,
    statements: Vec<Statement>,
    /// True if a rule of `privilege` or `kubernetes` can change the effect of a statement.
    has_exceptions: bool,
    /// Made of the statements when it is first asked for.
    block: OnceLock<Arc<Block>>,
}

/// What it is made of: all else follows from that, some of it when it is first asked for.
impl fmt::Debug for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { text, kind, id: _, statements: _, has_exceptions: _, block: _ } = self;
        f.debug_struct("Document").field("kind", kind).field("text", text).finish()
    }
}

impl PartialEq for Document {
    fn eq(&self, other: &Self) -> bool {
        let Self { text, kind, id: _, statements: _, has_exceptions: _, block: _ } = self;
        (text, kind) == (&other.text, &other.kind)
    }
}

impl Eq for Document {}

impl Document {
    /// Reads a document.
    ///
    /// # Errors
    /// What AWS finds first: what is wrong with the JSON, then with the syntax, and so on.
    pub fn parse(text: &str, kind: DocumentKind) -> Result<Self, ParseError> {
        Parser::new(text, kind).document(|_| Ok(()))
    }

    /// Reads the document of a managed policy, which cannot be in the language of 2008-10-17. AWS:
    /// CreatePolicy.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub fn parse_managed(text: &str) -> Result<Self, ParseError> {
        let parser = Parser::new(text, DocumentKind::Identity);
        parser.document(|parser| {
            if parser.variables { Ok(()) } else { Err(ParseError::whole(Problem::Version)) }
        })
    }

    /// Reads an AWS managed policy, which may be four times as long as a customer's. AWS's authors
    /// do not know Writ's own actions, so an `Allow` with `NotAction` also excludes `writ:*`.
    /// Otherwise `PowerUserAccess` would permit administration of the cluster.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub fn parse_aws_managed(text: &str) -> Result<Self, ParseError> {
        let parser = Parser::new(text, DocumentKind::Identity);
        let mut document = parser.document_up_to(4 * POLICY_DOCUMENT_CHARS_MAX, |_| Ok(()))?;
        for statement in &mut document.statements {
            if let (Effect::Allow, Actions::AllBut(excluded)) =
                (statement.effect, &mut statement.actions)
            {
                let reading = Reading { wildcards: true, variables: false, fold: true };
                excluded.push(Pattern::parse("writ:*", reading).map_err(ParseError::whole)?);
            }
        }
        Ok(document)
    }

    /// Reads a document for [`crate::analysis`] alone, such as a ceiling that is never saved. It
    /// may be as long as an AWS managed policy. An ARN may have an empty partition, and a condition
    /// key may have `*` and `?`.
    ///
    /// The kinds `Trust` and `Resource` mean the same here. A valid trust policy is read as one.
    /// Any other text is read as a resource policy in which a statement may omit `Resource`, and
    /// `*` may stand for all principals of any kind, as in `"Federated": "*"`.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub fn parse_for_analysis(text: &str, kind: DocumentKind) -> Result<Self, ParseError> {
        let read = |parser: Parser<'_>| {
            parser.unsaved().document_up_to(4 * POLICY_DOCUMENT_CHARS_MAX, |_| Ok(()))
        };
        if kind.allows_its_owner() {
            return read(Parser::new(text, kind));
        }
        read(Parser::new(text, DocumentKind::Trust))
            .or_else(|_| read(Parser::new(text, DocumentKind::Resource).loose()))
    }

    /// Returns a document of the other's kind with the statements of both, for an analysis.
    pub(crate) fn with_statements_of(&self, other: &Self) -> Self {
        let statements = [self.statements(), other.statements()].concat();
        Self { kind: other.kind, ..self.with_statements(statements) }
    }

    /// Returns the document with other statements, for an analysis.
    pub(crate) fn with_statements(&self, statements: Vec<Statement>) -> Self {
        Self { statements, block: OnceLock::new(), ..self.clone() }
    }

    /// Reads one of Writ's built-in policies.
    pub(crate) fn parse_built_in(text: &str) -> Result<Self, ParseError> {
        Ok(Self::parse(text, DocumentKind::Identity)?.written_by(Author::BuiltIn))
    }

    fn written_by(mut self, author: Author) -> Self {
        for statement in &mut self.statements {
            statement.withheld = Withheld::by(statement, author);
            self.has_exceptions |=
                !statement.withheld.is_empty() || kubernetes::may_protect_members(statement);
        }
        self
    }

    pub(crate) fn has_exceptions(&self) -> bool {
        self.has_exceptions
    }

    /// The text as it was given.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// What it is used for.
    pub fn kind(&self) -> DocumentKind {
        self.kind
    }

    /// The `Id` element.
    pub fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// Its characters without white space, as AWS's quotas count them.
    pub fn chars(&self) -> usize {
        self.text.chars().filter(|c| !c.is_whitespace()).count()
    }

    /// Its statements, in order.
    pub fn statements(&self) -> &[Statement] {
        &self.statements
    }

    /// Its statements, prepared for all sets of policies that it will be in.
    pub(crate) fn block(&self) -> &Arc<Block> {
        self.block.get_or_init(|| Arc::new(Block::new(&self.statements)))
    }

    /// How many bytes its [`Compiled`](crate::Compiled) form takes that all sets share.
    pub fn compiled_bytes(&self) -> usize {
        self.block().bytes()
    }

    /// How many bytes a set of policies costs for having this document: none if another set has it.
    pub fn first_bytes(&self) -> usize {
        let shared = Arc::strong_count(self.block()) > 1;
        if shared { 0 } else { self.compiled_bytes() + self.text.len() }
    }

    /// All principals of its statements, in order. Empty unless it is a trust or resource policy.
    pub fn principals(&self) -> impl Iterator<Item = &Principal> {
        self.statements.iter().flat_map(Statement::principals)
    }

    /// Binds each principal given as the ARN of a user, role or role session to the unique id that
    /// `resolve` knows for it, once each, in order. The result is saved beside the document, so
    /// that who takes a deleted principal's name does not take its grants (DESIGN §4). `resolve`
    /// gets the ARN as written; a role session's (`assumed-role/ROLE/SESSION`) is bound to its
    /// role's unique id. What it does not know stays unbound, and an unbound ARN is granted
    /// nothing.
    pub fn bind_principals(
        &self,
        resolve: impl Fn(&str) -> Option<UniqueId>,
    ) -> Vec<(String, UniqueId)> {
        let mut bindings: Vec<(String, UniqueId)> = Vec::new();
        for arn in self.principals().filter_map(Principal::bindable_arn) {
            if bindings.iter().any(|(bound, _)| bound == arn) {
                continue;
            }
            if let Some(id) = resolve(arn) {
                bindings.push((arn.to_owned(), id));
            }
        }
        bindings
    }
}
