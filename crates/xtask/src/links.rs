//! Checks that relative Markdown links and their anchors resolve, and that an index lists every
//! page of the manual.
//!
//! The check reads inline links and `#` headings, the only forms that the pages use.

use std::collections::{BTreeMap, BTreeSet};

use crate::workspace::{Error, Workspace};

const INDEX: &str = "docs/README.md";

/// Examines every tracked Markdown file. A link's target must be tracked too.
pub(crate) fn check(workspace: &Workspace) -> Result<Vec<String>, Error> {
    let files = workspace.tracked_files()?;
    let mut pages = BTreeMap::new();
    for path in files.iter().filter(|path| path.ends_with(".md")) {
        pages.insert(path.as_str(), Page::parse(&workspace.text(path)?.unwrap_or_default()));
    }
    Ok(faults(&files, &pages))
}

#[derive(Default)]
struct Page {
    anchors: BTreeSet<String>,
    /// The line number and target of each relative link.
    links: Vec<(usize, String)>,
}

impl Page {
    fn parse(text: &str) -> Self {
        let mut page = Self::default();
        let mut is_code = false;
        for (at, line) in text.lines().enumerate() {
            is_code ^= line.trim_start().starts_with("```");
            if is_code {
                continue;
            }
            if line.starts_with('#') {
                page.anchors.insert(anchor(line));
            }
            let outside_code = line.split('`').step_by(2);
            for rest in outside_code.flat_map(|text| text.split("](").skip(1)) {
                let target = rest.split([')', ' ']).next().filter(|target| !target.contains(':'));
                page.links.extend(target.map(|target| (at + 1, target.to_owned())));
            }
        }
        page
    }
}

/// Returns the anchor that GitHub gives to the first heading with this text.
fn anchor(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    text.chars().filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_')).collect()
}

fn faults(files: &[String], pages: &BTreeMap<&str, Page>) -> Vec<String> {
    let exists = |path: &String| {
        let folder = format!("{path}/");
        files.iter().any(|file| file == path || file.starts_with(&folder))
    };
    let mut findings = Vec::new();
    let mut indexed = BTreeSet::from([INDEX.to_owned()]);
    for (path, page) in pages {
        for (line, link) in &page.links {
            let (relative, anchor) = link.split_once('#').unwrap_or((link, ""));
            let Some(target) = resolve(path, relative).filter(exists) else {
                findings.push(format!("{path}:{line}: `{link}` names no tracked file"));
                continue;
            };
            let lacks_anchor = |page: &Page| !anchor.is_empty() && !page.anchors.contains(anchor);
            if pages.get(target.as_str()).is_some_and(lacks_anchor) {
                findings.push(format!("{path}:{line}: `{link}` names no heading"));
            }
            // A README in `docs` is an index for the pages in and below its folder.
            let folder = path.strip_suffix("README.md").filter(|name| name.starts_with("docs/"));
            if target != *path && folder.is_some_and(|folder| target.starts_with(folder)) {
                indexed.insert(target);
            }
        }
    }
    let missing =
        pages.keys().filter(|path| path.starts_with("docs/") && !indexed.contains(**path));
    findings.extend(missing.map(|path| format!("{path}: add this page to `{INDEX}`")));
    findings
}

/// Returns the path that a link on `page` names, or `None` if the link leaves the repository.
fn resolve(page: &str, relative: &str) -> Option<String> {
    if relative.is_empty() {
        return Some(page.to_owned());
    }
    let mut parts: Vec<_> = page.split('/').collect();
    parts.pop();
    for part in relative.split_terminator('/').filter(|part| *part != ".") {
        if part == ".." {
            parts.pop()?;
        } else {
            parts.push(part);
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_link_resolves_and_every_page_is_indexed() {
        assert_eq!(check(&Workspace::here()).unwrap(), Vec::<String>::new());
    }

    #[test]
    fn links_to_files_folders_and_headings_pass() {
        let text = "# The `agent`'s key\n[`a`](#the-agents-key) [b](../b/) [c](./../b/c.md#c)";
        assert_eq!(found(&[("a/a.md", text), ("b/c.md", "## C")]), [""; 0]);
    }

    #[test]
    fn code_and_external_links_are_ignored() {
        let text = "[a](https://example.com) `f[0](x)`\n```\n[b](gone.md)\n```";
        assert_eq!(found(&[("a.md", text)]), [""; 0]);
    }

    #[test]
    fn a_broken_link_is_reported_with_its_line() {
        let text = "```sh\n# comment\n```\n[`a`](a) [b](../a.md)\n[c](#comment)";
        assert_eq!(
            found(&[("a.md", text)]),
            [
                "a.md:4: `a` names no tracked file",
                "a.md:4: `../a.md` names no tracked file",
                "a.md:5: `#comment` names no heading",
            ]
        );
    }

    #[test]
    fn a_page_needs_a_link_from_an_index_above_it() {
        let pages = [
            ("README.md", "[b](docs/b.md)"),
            (INDEX, "[design](design/README.md)"),
            ("docs/design/README.md", "[a](a.md) [b](../b.md)"),
            ("docs/design/a.md", ""),
            ("docs/b.md", ""),
        ];
        assert_eq!(found(&pages), ["docs/b.md: add this page to `docs/README.md`"]);
    }

    fn found(pages: &[(&str, &str)]) -> Vec<String> {
        let files: Vec<_> = pages.iter().map(|(path, _)| (*path).to_owned()).collect();
        faults(&files, &pages.iter().map(|(path, text)| (*path, Page::parse(text))).collect())
    }
}
