//! Bugs in the exact comparison, each of which gives a false proof.

use crate::mutate::Mutation;

pub(super) const MUTATIONS: &[Mutation] = &[
    planted(
        "the walk never tries a character that ends an avoided wildcard",
        "crates/policy/src/analysis/solve/automata.rs",
        "add(c, !automaton.is_required)",
        "add(c, false)",
    ),
    planted(
        "the walk never tries another case of a letter",
        "crates/policy/src/analysis/solve/automata.rs",
        "automaton.is_folded.then(|| capitals(c))",
        "false.then(|| capitals(c))",
    ),
    planted(
        "a `?` covers a `*`",
        "crates/policy/src/analysis/solve/glob.rs",
        "(Self::One(_), Self::Many(_) | Self::Variable(_)) => false,",
        "(Self::One(_), Self::Many(_) | Self::Variable(_)) => true,",
    ),
    planted(
        "a wildcard within an ARN's field covers a variable",
        "crates/policy/src/analysis/solve/glob.rs",
        "Self::Variable(_)) => class == Class::Any,",
        "Self::Variable(_)) => class != Class::Digit,",
    ),
    planted(
        "no number lies between two close bounds",
        "crates/policy/src/analysis/solve/typed.rs",
        "[0, ONE, -ONE, 1, -1]",
        "[0, ONE, -ONE]",
    ),
    planted(
        "a key is never unknown",
        "crates/policy/src/analysis/solve/dimension.rs",
        "            .or(|| self.without_texts(Value::Unknown))\n",
        "",
    ),
    planted(
        "a key never has several values",
        "crates/policy/src/analysis/solve/dimension.rs",
        "            .or(|| self.several())\n",
        "",
    ),
    planted(
        "failed values of a variable count as a proof",
        "crates/policy/src/analysis/solve/variables.rs",
        "None => (self.candidates(next, bound, &hints), Solution::Open),",
        "None => (vec![Value::Absent, Value::text(\"example\")], Solution::Impossible),",
    ),
    planted(
        "a branch has only its first two options",
        "crates/policy/src/analysis/solve/search.rs",
        "[first, second].into_iter().chain(later).collect()",
        "vec![first, second]",
    ),
    planted(
        "a `Deny` must apply for certain",
        "crates/policy/src/analysis/encode/layers.rs",
        "self.counts(place, Bound::Possibly, names)",
        "self.counts(place, Bound::Certainly, names)",
    ),
    planted(
        "one side of a conflict is enough to allow",
        "crates/policy/src/analysis/encode/layers.rs",
        "by_source.push(self.formula.all(&by_document));",
        "by_source.push(self.formula.any(&by_document));",
    ),
    planted(
        "a trust policy never stands in for an identity policy",
        "crates/policy/src/analysis/encode/layers.rs",
        "if *owner == caller.account { direct }",
        "if *owner != caller.account { direct }",
    ),
    planted(
        "`IfExists` is ignored",
        "crates/policy/src/analysis/encode/condition.rs",
        "if *if_exists {",
        "if false && *if_exists {",
    ),
    planted(
        "a variable without a value closes a negation",
        "crates/policy/src/analysis/encode/pattern.rs",
        "union.add(!is_resolved, [beginning]);",
        "",
    ),
    planted(
        "a `Deny` on IAM withholds nothing",
        "crates/policy/src/analysis/encode/privilege.rs",
        "let causes = [is_denied,",
        "let causes = [Literal::FALSE, self.formula.all(&[is_denied, Literal::FALSE]),",
    ),
    planted(
        "a `Deny` protects no member of a collection",
        "crates/policy/src/analysis/encode/kubernetes.rs",
        "self.formula.all(&[is_action, is_object, protects])",
        "self.formula.all(&[is_action, is_object, protects, Literal::FALSE])",
    ),
    planted(
        "`*` in a trust policy allows a service",
        "crates/policy/src/analysis/encode/principal.rs",
        "if is_trust => self.is_principal(),",
        "if is_trust => Literal::TRUE,",
    ),
];

const fn planted(
    name: &'static str,
    file: &'static str,
    from: &'static str,
    to: &'static str,
) -> Mutation {
    Mutation { name, file, from, to, caught_by: "-p policy --test it analysis::agreement" }
}
