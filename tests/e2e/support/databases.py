"""Runs PostgreSQL, MySQL, MariaDB and SQLite for the tests of plans, behind one interface."""

import contextlib
import os
import pwd
import secrets
import signal
import sqlite3
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import pymysql

from support import programs
from support.cluster import START_SECONDS, STOP_SECONDS, eventually, free_base_port

POSTGRESQL = "postgresql=18"
MYSQL = "mysql-server=9"
# The shared libraries of MariaDB that a minimal Debian lacks.
MARIADB_LIBRARIES = {
    "libaio1": "libaio.so.1",
    "libnuma1": "libnuma.so.1",
    "liburing2": "liburing.so.2",
}
ROWS_PER_INSERT = 500


@dataclass
class Database:
    """A connection. `dialect` is the name that a plan's request uses."""

    dialect: str
    connection: Any

    def query(self, sql: str, parameters: Sequence[Any] = ()) -> list[tuple[Any, ...]]:
        """Runs a statement that has the dialect's own placeholders."""
        cursor = self.connection.cursor()
        cursor.execute(sql.replace("?", "%s") if self.dialect == "mysql" else sql, parameters)
        return list(cursor.fetchall()) if cursor.description else []

    def prepared(self, sql: str, parameters: Sequence[Any]) -> list[tuple[Any, ...]]:
        """Lets the server bind the values. PyMySQL otherwise inlines them."""
        if self.dialect != "mysql" or not parameters:
            return self.query(sql, parameters)
        using = ", ".join("?" * len(parameters))
        return self.query(f"EXECUTE IMMEDIATE ? USING {using}", [sql, *parameters])

    def insert(self, table: str, rows: Sequence[Sequence[Any]]) -> None:
        for first in range(0, len(rows), ROWS_PER_INSERT):
            chunk = rows[first : first + ROWS_PER_INSERT]
            values = [value for row in chunk for value in row]
            marks = iter(self.placeholders(len(values)))
            tuples = ", ".join(f"({', '.join(next(marks) for _ in row)})" for row in chunk)
            self.query(f"INSERT INTO {table} VALUES {tuples}", values)

    def placeholders(self, count: int) -> list[str]:
        return [f"${at + 1}" if self.dialect == "postgres" else "?" for at in range(count)]


@contextlib.contextmanager
def all_three() -> Iterator[list[Database]]:
    """Starts the servers on loopback, with empty databases."""
    port = free_base_port()
    with postgres(port) as first, mariadb(port + 1) as second, sqlite() as third:
        yield [first, second, third]


@contextlib.contextmanager
def sqlite() -> Iterator[Database]:
    with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as connection:
        yield Database("sqlite", connection)


@contextlib.contextmanager
def postgres(port: int) -> Iterator[Database]:
    cache = programs.SYSTEM_CACHE if os.geteuid() == 0 else programs.CACHE
    binaries = Path(programs.from_conda(POSTGRESQL, "initdb", cache=cache)).resolve().parent
    password = secrets.token_hex()
    with tempfile.TemporaryDirectory(prefix="writ-postgres-") as name:
        directory = Path(name)
        options: dict[str, Any] = {"cwd": directory, "env": {"PATH": os.defpath}}
        if os.geteuid() == 0:
            # PostgreSQL refuses to run as root.
            nobody = pwd.getpwnam("nobody")
            options |= {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
            os.chown(directory, nobody.pw_uid, nobody.pw_gid)
        initdb = ["-D", "data", "-U", "writ", "-E", "UTF8", "--no-locale", "--no-sync"]
        (directory / "password").write_text(password)
        (directory / "password").chmod(0o644)
        initdb += ["--auth=password", "--pwfile=password"]
        done = subprocess.run([binaries / "initdb", *initdb], capture_output=True, **options)
        assert done.returncode == 0, done.stderr
        flags = ["-D", "data", "-h", "127.0.0.1", "-p", str(port), "-k", "", "-F", "--jit=off"]
        log = directory / "log"
        with log.open("wb") as output:
            process = subprocess.Popen([binaries / "postgres", *flags], stderr=output, **options)

        def is_ready() -> bool:
            assert process.poll() is None, log.read_text()
            return "ready to accept connections" in log.read_text()

        try:
            eventually(is_ready, START_SECONDS, "PostgreSQL accepts connections")
            url = f"postgresql://writ:{password}@127.0.0.1:{port}/postgres"
            with psycopg.connect(url, autocommit=True, cursor_factory=psycopg.RawCursor) as opened:
                yield Database("postgres", opened)
        finally:
            # Unlike SIGKILL, this also ends the child processes and frees the shared memory.
            process.send_signal(signal.SIGQUIT)
            process.wait(STOP_SECONDS)


@contextlib.contextmanager
def mariadb(port: int) -> Iterator[Database]:
    program = Path(programs.from_debian("mariadb-server-core", "usr/sbin/mariadbd"))
    libraries = (programs.library(*item) for item in MARIADB_LIBRARIES.items())
    env = {"LD_LIBRARY_PATH": ":".join(str(library.parent) for library in libraries)}
    with tempfile.TemporaryDirectory(prefix="writ-mariadb-") as name:
        directory = Path(name)
        (directory / "data").mkdir()
        command = [
            program,
            "--no-defaults",
            f"--basedir={program.parent.parent}",
            f"--datadir={directory}/data",
            f"--socket={directory}/socket",
            f"--secure-file-priv={directory}",
            f"--user={pwd.getpwuid(os.geteuid()).pw_name}",
            "--bind-address=127.0.0.1",
            f"--port={port}",
            "--skip-grant-tables",
            "--innodb-flush-log-at-trx-commit=0",
            "--innodb-log-file-size=16M",
            "--innodb-use-native-aio=0",
        ]
        with programs.running(command, directory, port, env), _connected(port, "writ") as database:
            yield database


@contextlib.contextmanager
def mysql(port: int) -> Iterator[Database]:
    program = programs.from_conda(MYSQL, "mysqld")
    with tempfile.TemporaryDirectory(prefix="writ-mysql-") as name:
        directory = Path(name)
        command = [
            program,
            "--no-defaults",
            f"--datadir={directory}/data",
            f"--user={pwd.getpwuid(os.geteuid()).pw_name}",
            "--innodb-flush-log-at-trx-commit=0",
            "--innodb-redo-log-capacity=16M",
            "--innodb-use-native-aio=0",
            "--performance-schema=0",
            "--skip-log-bin",
        ]
        done = subprocess.run([*command, "--initialize-insecure"], capture_output=True)
        assert done.returncode == 0, done.stderr
        command += [f"--socket={directory}/socket", "--bind-address=127.0.0.1", f"--port={port}"]
        command += ["--mysqlx=0", "--secure-file-priv=NULL"]
        with programs.running(command, directory, port), _connected(port, "root") as database:
            database.query("CREATE USER writ")
            database.query("GRANT ALL ON *.* TO writ")
            yield database


@contextlib.contextmanager
def _connected(port: int, user: str) -> Iterator[Database]:
    with pymysql.connect(host="127.0.0.1", port=port, user=user, autocommit=True) as opened:
        database = Database("mysql", opened)
        database.query("CREATE DATABASE writ CHARACTER SET utf8mb4")
        database.query("USE writ")
        yield database
