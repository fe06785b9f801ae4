"""Checks of tickets, whose project has the tenant and the members, as in the manual."""

import pytest
from sqlalchemy import event, select
from sqlalchemy.orm import Session, raiseload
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
def test_a_deny_on_the_parent_covers_an_unsaved_row(tracker, statements):
    tracker.permit(*statements)
    ticket = tracker.Ticket(id=100, project_id=6)
    for step in lambda: None, lambda: tracker.db.add(ticket), tracker.db.flush:
        step()
        assert not tracker.check(ticket) and not tracker.create(ticket)


@either_deny
def test_a_check_follows_a_changed_foreign_key(tracker, statements):
    tracker.permit(*statements)
    ticket = tracker.db.get(tracker.Ticket, 1)
    before = tracker.tickets.snapshot(ticket)
    for project_id, wanted in (2, True), (6, False):
        ticket.project_id = project_id
        assert tracker.update(before, ticket) is wanted
        tracker.db.flush()
        assert tracker.update(before, ticket) is tracker.check(ticket) is wanted
    assert tracker.listed() == {2}


@either_deny
def test_a_creation_needs_no_id_and_writes_nothing(tracker, statements):
    tracker.permit(*statements)
    event.listen(tracker.db, "before_flush", lambda *_: pytest.fail("the check has flushed"))
    ticket = tracker.Ticket(project_id=1)
    assert tracker.create(tracker.Ticket(project=tracker.db.get(tracker.Project, 1)))
    tracker.db.add(ticket)
    assert tracker.create(ticket)
    ticket.project_id = 99
    assert not tracker.create(ticket)


def test_a_parent_that_cannot_load_is_unknown(tracker):
    tracker.permit(*NOT_GLOBEX)
    with Session(tracker.db.bind) as other:
        detached = other.get(tracker.Ticket, 1)
    guarded = tracker.db.scalars(select(tracker.Ticket).options(raiseload("*"))).first()
    for ticket in detached, guarded, tracker.Ticket(id=100, project_id=1):
        assert not tracker.check(ticket)


def test_a_parent_and_a_foreign_key_that_disagree_are_unknown(tracker):
    tracker.permit(*NOT_GLOBEX)
    assert not tracker.create(
        tracker.Ticket(project_id=6, project=tracker.db.get(tracker.Project, 1))
    )


def test_the_row_before_an_update_cannot_be_the_changed_row(tracker):
    ticket = tracker.db.get(tracker.Ticket, 6)
    ticket.project_id = 1
    with pytest.raises(ValueError, match="snapshot"):
        tracker.update(ticket, ticket)
    with pytest.raises(ValueError, match="snapshot"):
        tracker.tickets.snapshot(ticket)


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
