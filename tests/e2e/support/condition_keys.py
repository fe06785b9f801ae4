"""The condition keys of Writ's catalog, read from its tables."""

import re

from support.cluster import ROOT

_POLICY = ROOT / "crates/policy/src"
_TAGS = ["aws:principaltag/team", "aws:requesttag/team", "aws:resourcetag/team"]


def _global() -> list[str]:
    tables = (_POLICY / "key.rs").read_text().partition("const MANY")[2].partition("#[cfg")[0]
    return [f"aws:{name}" for name in re.findall(r'"(\w+)"', tables)]


def _of_services() -> list[str]:
    text = "".join(path.read_text() for path in (_POLICY / "catalog/built_in").glob("*.rs"))
    text = re.sub(r'arn:[^\s"]*|//.*', "", text)
    keys = re.findall(r'(?<=[\s"])[a-z][a-z\d-]*:[A-Za-z][\w/${}-]*', text)
    return [re.sub(r"\$\{\w+\}", "team", key).lower() for key in keys]


# In lower case. A tag's key is `team`.
KEYS = sorted({*_global(), *_TAGS, *_of_services()})
assert {"aws:sourceip", "aws:tagkeys", "iam:passedtoservice", "s3:prefix"} < set(KEYS)
