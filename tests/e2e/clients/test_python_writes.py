"""Checks of tickets, whose project has the tenant and the members, as in the manual."""

import asyncio

import pytest
from sqlalchemy import event, false, select
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session, raiseload, with_loader_criteria
from support.gateways import allow, deny
from support.python_library import notes_node, open_engine
from support.sharing_guide import application, statement

WRITE = "docs:Write"
# Each project has the ticket with its own id.
PROJECTS = {1: ("acme", ["ada"]), 2: ("acme", ["bob"]), 6: ("globex", ["ada", "bob"])}
NOT_GLOBEX = allow("*"), deny("*", Condition={"StringEquals": {"docs:Org": "globex"}})
ONLY_ACME = allow("*"), deny("*", Condition={"StringNotEquals": {"docs:Org": "acme"}})
either_deny = pytest.mark.parametrize("statements", [NOT_GLOBEX, ONLY_ACME])


@pytest.fixture(scope="module")
def node(tmp_path_factory, installed):
    with notes_node(tmp_path_factory.mktemp("node"), installed("python")) as node:
        yield node


@pytest.fixture
def tracker(node):
    with open_engine("sqlite") as engine, Session(engine) as db:
        yield Tracker(node, db, application(node, engine))


class Tracker:
    def __init__(self, node, db, names):
        self.node, self.db, self.tickets = node, db, names["tickets"]
        self.Ticket, self.Project = names["Ticket"], names["Project"]
        token = node.issuer.token(sub="ada", aud="member", grants=["acme:admin", "globex:guest"])
        self.ada = {"bearer_token": token}
        for id, (org, users) in PROJECTS.items():
            members = [names["Member"](user=user) for user in users]
            db.add(self.Ticket(id=id, project=self.Project(id=id, org=org, members=members)))
        db.commit()

    def permit(self, *statements):
        self.node.set_policy("role", "member", *statements)

    def check(self, ticket):
        return self.node.writ.check(**self.tickets.check(WRITE, ticket, **self.ada)).allowed

    def create(self, ticket):
        return self.node.writ.check_create(self.tickets, WRITE, ticket, **self.ada).allowed

    def update(self, before, ticket):
        return self.node.writ.check_update(self.tickets, WRITE, before, ticket, **self.ada).allowed

    def listed(self):
        """Returns the tickets on which the plan and checks agree."""
        where = self.tickets.filter(self.node.writ.plan(**self.tickets.plan(WRITE, **self.ada)))
        listed = set(self.db.scalars(select(self.Ticket.id).where(where)))
        assert listed == {it.id for it in self.db.scalars(select(self.Ticket)) if self.check(it)}
        return listed


@either_deny
@pytest.mark.parametrize("is_flushed", [False, True])
def test_a_denied_creation_cannot_be_committed(tracker, statements, is_flushed):
    tracker.permit(*statements)
    for project_id, wanted in (6, False), (99, False), (1, True):
        tracker.db.add(ticket := tracker.Ticket(project_id=project_id))
        if is_flushed:
            tracker.db.flush()
        assert tracker.create(ticket) is wanted
        tracker.db.commit()
    assert tracker.db.scalars(select(tracker.Ticket.id)).all() == [1, 2, 6, ticket.id]


@either_deny
def test_a_check_follows_a_changed_foreign_key(tracker, statements):
    tracker.permit(*statements)
    ticket = tracker.db.get(tracker.Ticket, 1)
    for project_id, wanted in (2, True), (6, False):
        before = tracker.tickets.snapshot(ticket)
        ticket.project_id = project_id
        tracker.db.flush()
        assert tracker.check(ticket) is tracker.update(before, ticket) is wanted
        tracker.db.commit()
    assert ticket.project_id == 2


def test_loader_criteria_hide_no_related_row_from_a_write(tracker):
    bobs = {"ForAnyValue:StringEquals": {"docs:Members": "bob"}}
    tracker.permit(allow("*"), deny("*", Condition=bobs))
    hidden = with_loader_criteria(tracker.Project.members.mapper, false())

    @event.listens_for(tracker.db, "do_orm_execute")
    def hide(state):
        state.statement = state.statement.options(hidden)

    for project_id, wanted in (1, True), (2, False):
        tracker.db.add(ticket := tracker.Ticket(project_id=project_id))
        assert tracker.create(ticket) is wanted


def test_a_write_is_decided_after_the_changes_that_follow_its_flush(tracker):
    tracker.permit(*NOT_GLOBEX)
    tracker.db.add(ticket := tracker.Ticket(project_id=1))
    move = lambda *_: setattr(ticket, "project_id", 6)  # noqa: E731
    event.listen(tracker.db, "after_flush_postexec", move, once=True)
    assert not tracker.create(ticket)


def test_a_write_that_cannot_be_rolled_back_is_refused(tracker):
    with pytest.raises(ValueError, match="add it to a session"):
        tracker.create(tracker.Ticket(project_id=1))
    with Session(tracker.db.bind.execution_options(isolation_level="AUTOCOMMIT")) as other:
        other.add(ticket := tracker.Ticket(id=100, project_id=1))
        with pytest.raises(ValueError, match="autocommits"):
            tracker.create(ticket)
    assert tracker.db.get(tracker.Ticket, 100) is None


def test_an_async_session_is_flushed_and_rolled_back(node):
    async def create(url):
        engine = create_async_engine(url)
        async with AsyncSession(engine) as db:
            for project_id, wanted in (6, False), (1, True):
                db.add(ticket := tracker.Ticket(id=100 + project_id, project_id=project_id))
                call = node.async_writ.check_create(tracker.tickets, WRITE, ticket, **tracker.ada)
                assert (await call).allowed is wanted
                await db.commit()
        await engine.dispose()

    with open_engine("postgres") as engine, Session(engine) as db:
        tracker = Tracker(node, db, application(node, engine))
        tracker.permit(*NOT_GLOBEX)
        asyncio.run(create(engine.url))
        assert set(db.scalars(select(tracker.Ticket.id))) == {1, 2, 6, 101}


def test_a_parent_that_cannot_load_is_unknown(tracker):
    tracker.permit(*NOT_GLOBEX)
    with Session(tracker.db.bind) as other:
        detached = other.get(tracker.Ticket, 1)
    guarded = tracker.db.scalars(select(tracker.Ticket).options(raiseload("*"))).first()
    assert tracker.check(guarded)
    for ticket in detached, tracker.Ticket(id=100, project_id=1):
        assert not tracker.check(ticket)


def test_a_parent_and_a_foreign_key_that_disagree_are_unknown(tracker):
    tracker.permit(*NOT_GLOBEX)
    project = tracker.db.get(tracker.Project, 1)
    assert tracker.check(tracker.Ticket(id=100, project_id=1, project=project))
    assert not tracker.check(tracker.Ticket(id=100, project_id=6, project=project))


def test_the_row_before_an_update_is_a_snapshot_that_cannot_change(tracker):
    ticket = tracker.db.get(tracker.Ticket, 6)
    before = tracker.tickets.snapshot(ticket)
    with pytest.raises(TypeError):
        before.values["docs:Org"] = ["acme"]
    assert before.values["docs:Org"] == ("globex",)
    ticket.project_id = 1
    for call in tracker.tickets.snapshot, tracker.check:
        with pytest.raises(ValueError, match="unsaved changes"):
            call(ticket)
    with pytest.raises(TypeError, match="snapshot"):
        tracker.update(ticket, ticket)
    assert ticket.project_id == 6


def test_a_plain_resource_takes_only_a_stored_row(node):
    notes = node.library.Resource("arn:aws:docs:::note/{id}", {"id": node.library.Field("id")})
    with pytest.raises(TypeError, match="Stored"):
        node.writ.check_create(notes, WRITE, {"id": "1"}, bearer_token="a")
    steps = []
    stored = node.library.Stored(read=lambda: None, rollback=lambda: steps.append("rollback"))
    with pytest.raises(TypeError, match="snapshot"):
        node.writ.check_update(notes, WRITE, {"id": "1"}, stored, bearer_token="a")
    with pytest.raises(ValueError, match="found no row"):
        node.writ.check_create(notes, WRITE, stored, bearer_token="a")
    assert steps == ["rollback"] * 2


def test_the_members_of_a_project_reach_its_tickets(tracker):
    tracker.permit(statement("A project's members"))
    assert tracker.listed() == {1, 6}
    ticket = tracker.db.get(tracker.Ticket, 1)
    before = tracker.tickets.snapshot(ticket)
    for project_id, wanted in (6, True), (2, False):
        ticket.project_id = project_id
        assert tracker.update(before, ticket) is wanted


def test_a_claim_gives_a_role_in_one_organization(tracker):
    tracker.permit(statement("A role for each organization"))
    assert tracker.listed() == {1, 2}
