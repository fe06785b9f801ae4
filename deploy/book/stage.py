"""Writes mdBook's source directory: the manual, each file that it links to, and SUMMARY.md.

Pages keep their paths in the repository, so the links between them need no change. The table of
contents follows the tables of docs/README.md. Like the link check in `xtask`, this script reads
only inline links.
"""

import html
import posixpath
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FRONT_PAGE = "README.md"
INDEX = "docs/README.md"
IMAGES = (".png", ".svg", ".jpg")
# Code comes first, so that text in it is never taken for a link.
CODE_OR_LINK = re.compile(r"^ *```.*?^ *```|`[^`\n]*`|\]\((?P<target>[^):\s]+)\)", re.M | re.S)
PART_OR_ROW = re.compile(r"^## (.+)|^\|[^\[\n]*\[([^\]]+)\]\(([^)#]+\.md)\)", re.M)


class Book:
    """The source directory, and the paths that it holds."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        listed = subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, text=True)
        self.tracked = set(filter(None, listed.split("\0")))
        self.added: set[str] = set()

    def add(self, path: str) -> str | None:
        """Adds a file or a folder. Returns its path in the book, or None if Git lacks it."""
        if f"{path}/README.md" in self.tracked:
            path += "/README.md"
        inside = sorted(file for file in self.tracked if file.startswith(f"{path}/"))
        if path not in self.tracked and not inside:
            return None
        name = path if path.endswith((".md", *IMAGES)) else f"{path}.html"
        if name in self.added:
            return name
        self.added.add(name)
        output = self.directory / name
        output.parent.mkdir(parents=True, exist_ok=True)
        if path.endswith(IMAGES):
            shutil.copyfile(ROOT / path, output)
        elif path.endswith(".md"):
            output.write_text(CODE_OR_LINK.sub(lambda found: self._link(path, found), read(path)))
        elif inside:
            output.write_text(plain_page(path, "\n".join(self._entry(path, it) for it in inside)))
        else:
            output.write_text(plain_page(path, html.escape(read(path))))
        return name

    def summary(self) -> str:
        """The table of contents. Pages that no index lists come last."""
        lines = [f"[Writ]({FRONT_PAGE})", f"[Contents]({INDEX})"]
        listed = {FRONT_PAGE, INDEX}
        lines += chapters(INDEX, listed)
        others = sorted(name for name in self.added - listed if name.endswith(".md"))
        lines += ["# Other pages", *(f"- [{title(page)}]({page})" for page in others)]
        return "\n".join(lines) + "\n"

    def _link(self, page: str, found: re.Match[str]) -> str:
        relative, mark, anchor = (found["target"] or "").partition("#")
        if not relative:
            return found[0]
        name = self.add(resolve(page, relative))
        if name is None:
            sys.exit(f"{page}: `{found['target']}` names no tracked file")
        return f"]({seen_from(page, name)}{mark}{anchor})"

    def _entry(self, folder: str, file: str) -> str:
        name = re.sub(r"\.md$", ".html", self.add(file) or file)
        return f'<a href="{html.escape(seen_from(folder, name))}">{html.escape(file)}</a>'


def chapters(index: str, listed: set[str], indent: str = "") -> Iterator[str]:
    """A chapter for the first link of each table row. A README in docs/ brings its own rows."""
    for part, text, relative in PART_OR_ROW.findall(read(index)):
        if part:
            yield from [] if indent else [f"# {part}"]
        elif (page := resolve(index, relative)) not in listed:
            listed.add(page)
            yield f"{indent}- [{text}]({page})"
            if page.startswith("docs/") and page.endswith("/README.md"):
                yield from chapters(page, listed, f"{indent}  ")


def plain_page(path: str, content: str) -> str:
    """A page for a source file or a folder. A browser would download the file itself."""
    head = f'<!DOCTYPE html><meta charset="utf-8"><title>{html.escape(path)}</title>'
    return f"{head}<h1>{html.escape(path)}</h1><pre>{content}</pre>\n"


def title(page: str) -> str:
    heading = re.search(r"^# (.+)", read(page), re.M)
    return heading[1] if heading else page


def read(path: str) -> str:
    return (ROOT / path).read_text(errors="replace")


def resolve(page: str, relative: str) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), relative))


def seen_from(page: str, path: str) -> str:
    return posixpath.relpath(path, posixpath.dirname(page) or ".")


def main(directory: str) -> None:
    book = Book(Path(directory))
    book.add(FRONT_PAGE)
    book.add(INDEX)
    (book.directory / "SUMMARY.md").write_text(book.summary())


if __name__ == "__main__":
    main(*sys.argv[1:])
