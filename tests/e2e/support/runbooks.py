"""Takes an operator's commands from the manual's text, and runs them.

A test names the sections that it follows. It selects each command by a few of its words, and may
replace placeholders. It fails if it leaves out a command of those sections.
"""

import functools
import os
import re
import shlex
import textwrap
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from support import nodes
from support.cluster import ROOT, binary
from support.servers import Server, Servers
from support.shell_blocks import paste

PAGES = [
    *sorted((ROOT / "docs/operate").glob("*.md")),
    ROOT / "docs/upgrading.md",
    ROOT / "deploy/monitoring/runbook.md",
]
FENCED = re.compile(r"^ *```(\w*)\n(.*?)^ *```", re.DOTALL | re.MULTILINE)
# A block in any other language, or in none, counts as a shell block.
NOT_SHELL = {"toml", "yaml", "json", "text", "nginx"}
INLINE = re.compile(r"`((?:\w+=\S+ )?writ\s[^`]+)`")
NUMBERED_STEP = re.compile(r"^\d+\. .*(?:\n+   .*)*", re.MULTILINE)
# The manual's addresses belong to no test.
FOREIGN_ADDRESS = re.compile(r"\.example\b|:74\d\d\b|HOST|0\.0\.0\.0")

Values = Mapping[str, object]


@dataclass
class Section:
    """The text between two headings."""

    text: str

    @property
    def script(self) -> list[str]:
        """The lines of the shell blocks, without comments and continuations."""
        blocks = [body for kind, body in FENCED.findall(self.text) if kind not in NOT_SHELL]
        text = re.sub(r"\\\n *", "", "".join(map(textwrap.dedent, blocks)))
        return list(filter(None, (re.sub(r"(^| +)# .*", "", line) for line in text.splitlines())))

    @property
    def inline(self) -> list[str]:
        return [" ".join(found.split()) for found in INLINE.findall(FENCED.sub("", self.text))]

    @property
    def steps(self) -> list[str]:
        """The commands of the shell blocks and the numbered steps."""
        return self.script + Section("\n".join(NUMBERED_STEP.findall(self.text))).inline


def split(page: str, text: str) -> dict[str, Section]:
    """Returns a page's sections by names such as `keys: After a leak`."""
    sections: dict[str, Section] = {}
    name, in_block = page, False
    for line in text.splitlines(keepends=True):
        in_block ^= line.lstrip().startswith("```")
        if line.startswith("#") and not in_block:
            name = f"{page}: {line.lstrip('#').strip()}"
        sections.setdefault(name, Section("")).text += line
    return sections


SECTIONS = {name: it for page in PAGES for name, it in split(page.stem, page.read_text()).items()}


class Runbook:
    """Runs commands in the servers' directory, with their credentials and context."""

    def __init__(self, servers: Servers) -> None:
        self.servers = servers
        self.commands: list[str] = []
        self.taken: set[str] = set()

    def take(self, words: str, values: Values | None = None) -> str:
        """Returns the shortest command with these words, with its placeholders replaced."""
        found = [command for command in self.commands if words in command]
        assert found, f"the page has no command with {words!r}"
        command = min(found, key=len)
        self.taken.add(command)
        if values:
            placeholder = "|".join(map(re.escape, sorted(values, key=len, reverse=True)))
            command = re.sub(placeholder, lambda match: str(values[match[0]]), command)
        assert not FOREIGN_ADDRESS.search(command), f"replace the address in {command!r}"
        return command

    def run(self, words: str, values: Values | None = None, status: int = 0) -> str:
        """Runs a command, and returns all that it printed."""
        command = self.take(words, values)
        done = paste(f"{{ set +x; }} 2>&-\n{command}", self.servers.directory, self.servers.env)
        assert done.returncode == status, f"{command}\n{done.stdout}"
        return done.stdout

    def start(self, node: Server, words: str, values: Values | None = None) -> Server:
        """Starts a `writ server` command. The node's ports and directory replace the defaults."""
        env = {
            "PATH": f"{binary().parent}:{os.environ['PATH']}",
            "WRIT_DATA_DIR": str(node.data_dir),
            "WRIT_LISTEN_AWS": node.aws,
            "WRIT_LISTEN_GRPC": node.grpc,
            "WRIT_LISTEN_OPS": node.ops,
        }
        command = ["env", *shlex.split(self.take(words, values))]
        node.process = nodes.start(command, node.log, env, self.servers.directory)
        return node


Body = Callable[..., None]


def follows(*names: str, mentions: tuple[str, ...] = ()) -> Callable[[Body], Body]:
    """Opens sections for a test's `book`. The test may omit `mentions`, which are not steps."""

    def decorate(test: Body) -> Body:
        @functools.wraps(test)
        def checked(book: Runbook, **fixtures: object) -> None:
            sections = [SECTIONS[name] for name in names]
            commands = [command for it in sections for command in it.script + it.inline]
            book.commands = [command for command in commands if command not in mentions]
            test(book=book, **fixtures)
            omitted = set(book.commands) - book.taken
            assert not omitted, f"the test does not run {sorted(omitted)}"

        vars(checked)["sections"] = names
        return checked

    return decorate
