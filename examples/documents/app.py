"""The pages of the document application.

It believes `X-Writ-Principal`, so only nginx may be able to reach it.
"""

import logging
import math
import os
import re
import secrets
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import parse_qsl

from access import DOCUMENTS, Access
from sqlalchemy import func, select
from sqlalchemy.orm import Session
from starlette.applications import Starlette
from starlette.concurrency import run_in_threadpool
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route
from starlette.templating import Jinja2Templates
from store import Document, Share, open_database
from writ_client import Client, WritError

PAGE_SIZE = 10
TITLE_MAX = 200
SHARES_MAX = 1000
TEAMS = ["acme/design", "acme/sales", "globex/design"]
GRANTEE = re.compile(r"(user|group)/[\w+=,.@-]{1,128}", re.ASCII)
ORIGIN = os.environ["ORIGIN"]

writ = Client(os.environ["WRIT_NODES"], os.environ["WRIT_API_KEY"])
engine = open_database("documents.sqlite")
# Starlette turns on Jinja's escaping, so users' text stays text.
templates = Jinja2Templates(Path(__file__).parent / "templates")


@dataclass
class Visit:
    """One request of a signed-in user, or of a visitor with a public link."""

    request: Request
    form: dict[str, str]
    db: Session
    access: Access

    @property
    def user(self) -> str:
        """The value of `${aws:username}`."""
        return self.access.principal.rpartition("/")[2]

    def render(self, template: str, **values: object) -> Response:
        return templates.TemplateResponse(self.request, template, {"user": self.user, **values})


def list_documents(visit: Visit) -> Response:
    readable = visit.access.filter("docs:ReadDocument")
    if visit.request.url.path == "/shared":
        readable &= visit.access.filter("docs:ListShared")
    total = visit.db.scalar(select(func.count(Document.id)).where(readable)) or 0
    pages = max(1, math.ceil(total / PAGE_SIZE))
    try:
        page = min(max(1, int(visit.request.query_params.get("page", 1))), pages)
    except ValueError:
        raise HTTPException(400, "The page must be a number.") from None
    newest = select(Document).where(readable).order_by(Document.id.desc())
    documents = visit.db.scalars(newest.limit(PAGE_SIZE).offset((page - 1) * PAGE_SIZE)).all()
    return visit.render("list.html", documents=documents, total=total, page=page, pages=pages)


def view_document(visit: Visit) -> Response:
    document = find_readable(visit)
    buttons = visit.access.buttons(document)
    return visit.render("view.html", document=document, buttons=buttons, origin=ORIGIN)


def view_public_document(visit: Visit) -> Response:
    linked = select(Document).where(Document.link == visit.request.path_params["link"])
    document = require_readable(visit, visit.db.scalar(linked))
    return visit.render("view.html", document=document, buttons=set(), is_visitor=True)


def share_document(visit: Visit) -> Response:
    document = find_readable(visit)
    if not visit.access.allows("docs:ShareDocument", document):
        raise HTTPException(403, "You may not share this document.")
    grantees = set(visit.form.get("grantees", "").split())
    if len(grantees) > SHARES_MAX or not all(map(GRANTEE.fullmatch, grantees)):
        raise HTTPException(400, f"List up to {SHARES_MAX} names, as user/NAME or group/NAME.")
    document.shares = [Share(grantee=grantee) for grantee in grantees]
    document.link = (document.link or secrets.token_hex(16)) if "public" in visit.form else None
    visit.db.commit()
    return RedirectResponse(f"/documents/{document.id}", 303)


def edit_document(visit: Visit) -> Response:
    document = find_readable(visit)
    if not visit.access.allows("docs:EditDocument", document):
        raise HTTPException(403, "You may not edit this document.")
    if visit.request.method != "POST":
        return visit.render("form.html", document=document, teams=TEAMS, title_max=TITLE_MAX)
    before = DOCUMENTS.snapshot(document)
    fill(document, visit.form)
    if not visit.access.may_change(before, document):
        raise HTTPException(403, "You may not move the document to this team.")
    return save(visit, document)


def create_document(visit: Visit) -> Response:
    def new(form: dict[str, str]) -> Document:
        return fill(Document(owner=visit.user, shares=[]), form)

    def is_offered(team: str) -> bool:
        """Checks a sample that is never stored. It only selects the form's options."""
        sample = new({"title": "-", "team": team})
        sample.id, sample.public = 0, False
        return visit.access.allows("docs:CreateDocument", sample)

    if visit.request.method != "POST":
        teams = list(filter(is_offered, TEAMS))
        if not teams:
            raise HTTPException(403, "You may not create documents.")
        return visit.render("form.html", document=None, teams=teams, title_max=TITLE_MAX)
    document = new(visit.form)
    visit.db.add(document)
    if not visit.access.may_create(document):
        raise HTTPException(403, "You may not create a document in this team.")
    return save(visit, document)


def find_readable(visit: Visit) -> Document:
    number = visit.request.path_params["id"]
    return require_readable(visit, visit.db.get(Document, number) if number < 2**63 else None)


def require_readable(visit: Visit, document: Document | None) -> Document:
    """Answers alike for a missing and a forbidden document."""
    if document is None or not visit.access.allows("docs:ReadDocument", document):
        raise HTTPException(404, "The document does not exist, or you may not read it.")
    return document


def fill(document: Document, form: dict[str, str]) -> Document:
    title = form.get("title", "").strip()
    if not 0 < len(title) <= TITLE_MAX:
        raise HTTPException(400, f"The title must have 1 to {TITLE_MAX} characters.")
    team = form.get("team", f"{document.tenant}/{document.team}")
    if team not in TEAMS:
        raise HTTPException(400, "There is no such team.")
    document.tenant, document.team = team.split("/")
    document.title = title
    document.body = form.get("body", "")
    document.confidential = "confidential" in form
    return document


def save(visit: Visit, document: Document) -> Response:
    visit.db.commit()
    return RedirectResponse(f"/documents/{document.id}", 303)


def route(path: str, handler: Callable[[Visit], Response], *methods: str) -> Route:
    """Refuses forms of other sites, and runs the handler in a thread with a database session."""

    def handle(request: Request, form: dict[str, str]) -> Response:
        access = Access(writ, request.headers["X-Writ-Principal"])
        with Session(engine) as db:
            return handler(Visit(request, form, db, access))

    async def endpoint(request: Request) -> Response:
        # A browser names the page's origin in every POST, and no page can change that header.
        if request.method == "POST" and request.headers.get("Origin") != ORIGIN:
            raise HTTPException(403, "The form came from another site.")
        form = dict(parse_qsl((await request.body()).decode(errors="replace")))
        return await run_in_threadpool(handle, request, form)

    return Route(path, endpoint, methods=methods)


def show_error(request: Request, error: Exception) -> Response:
    if isinstance(error, HTTPException):
        status, message = error.status_code, error.detail
    else:
        logging.error("Writ gave no answer: %s", error)
        status, message = 503, "Permissions cannot be checked now. Try again."
    return templates.TemplateResponse(request, "error.html", {"message": message}, status)


app = Starlette(
    routes=[
        route("/", list_documents, "GET"),
        route("/shared", list_documents, "GET"),
        route("/new", create_document, "GET", "POST"),
        route("/documents/{id:int}", view_document, "GET"),
        route("/documents/{id:int}/edit", edit_document, "GET", "POST"),
        route("/documents/{id:int}/share", share_document, "POST"),
        route("/public/{link}", view_public_document, "GET"),
    ],
    exception_handlers={HTTPException: show_error, WritError: show_error},
)
