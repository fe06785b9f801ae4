"""A check of a model sees the stored rows, whatever its session has loaded, hidden or committed."""

import asyncio

import pytest
import sqlalchemy as sql
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from starlette.responses import Response
from starlette.routing import Router
from starlette.testclient import TestClient
from support.gateways import allow, deny
from support.python_library import NOTE, notes_node, open_engine

EDIT = "docs:Edit"
# A policy denies the secret note, and the one that is shared with `bad`.
OPEN, SECRET, SHARED, EMPTY = 1, 2, 3, 4


class Base(orm.DeclarativeBase):
    pass


class Share(Base):
    __tablename__ = "shares"
    note_id = orm.mapped_column(sql.ForeignKey("notes.id"), primary_key=True)
    grantee = orm.mapped_column(sql.Text, primary_key=True)


class Folder(Base):
    __tablename__ = "folders"
    id = orm.mapped_column(sql.Integer, primary_key=True)
    name = orm.mapped_column(sql.Text)
    notes = orm.relationship("Note", back_populates="folder")


class Note(Base):
    __tablename__ = "notes"
    id = orm.mapped_column(sql.Integer, primary_key=True)
    level = orm.mapped_column(sql.Text, default="open")
    title = orm.mapped_column(sql.Text)
    folder_id = orm.mapped_column(sql.ForeignKey("folders.id"), default=1)
    folder = orm.relationship(Folder, back_populates="notes")
    shares = orm.relationship(Share)
    first = orm.column_property(
        sql.select(sql.func.min(Share.grantee))
        .where(Share.note_id == id)
        .correlate_except(Share)
        .scalar_subquery()
    )
    place = orm.column_property(
        sql.select(Folder.name)
        .where(Folder.id == folder_id)
        .correlate_except(Folder)
        .scalar_subquery()
    )


GOOD = Share.grantee != "bad"
HIDDEN = orm.with_loader_criteria(Share, GOOD)
NOTES, EAGER = sql.select(Note).order_by(Note.id), orm.selectinload(Note.shares)
CUTS = {
    "criteria": lambda: NOTES.options(EAGER, HIDDEN),
    "criteria of one query": lambda: NOTES.options(
        orm.joinedload(Note.shares),
        orm.with_loader_criteria(Share, GOOD, propagate_to_loaders=False),
    ),
    "and": lambda: NOTES.options(orm.selectinload(Note.shares.and_(GOOD))),
    "noload": lambda: NOTES.options(orm.noload(Note.shares)),
    "noload of all": lambda: NOTES.options(orm.noload("*")),
    "contains_eager": lambda: NOTES.outerjoin(Note.shares.and_(GOOD)).options(
        orm.contains_eager(Note.shares)
    ),
}
SHARE = {
    "flush": lambda db: (db.add(Share(note_id=OPEN, grantee="bad")), db.flush()),
    "insert": lambda db: db.execute(sql.insert(Share).values(note_id=OPEN, grantee="bad")),
    "text": lambda db: db.connection().exec_driver_sql("INSERT INTO shares VALUES (1, 'bad')"),
}


@pytest.fixture(scope="module")
def node(tmp_path_factory, installed):
    with notes_node(tmp_path_factory.mktemp("node"), installed("python")) as node:
        node.ada = {"principal": node.add_user("ada", [])["Arn"]}
        denial = deny("*", Condition={"ForAnyValue:StringEquals": {"docs:Key": "bad"}})
        secret = deny("*", Condition={"StringEquals": {"docs:Level": "secret"}})
        node.set_policy("user", "ada", allow("*"), denial, secret)
        yield node


class Site:
    def __init__(self, node, engine):
        self.node, self.engine = node, engine
        self.db = orm.Session(engine, expire_on_commit=False)
        self.notes = self.declare(node.library.sqlalchemy.Related(Note.shares, Share.grantee))
        Base.metadata.create_all(engine)
        with orm.Session(engine) as db, db.begin():
            db.add_all([Folder(id=1), Note(id=SECRET, level="secret"), Note(id=EMPTY)])
            for id, grantee in (OPEN, "good"), (SHARED, "bad"):
                db.add(Note(id=id, shares=[Share(grantee=grantee)]))

    def declare(self, field):
        fields = {"id": Note.id, "docs:Level": Note.level, "docs:Key": field}
        return self.node.library.sqlalchemy.ModelResource(self.engine.dialect, NOTE, fields)

    def allowed(self, rows):
        writ, ada = self.node.writ, self.node.ada
        checks = [bool(writ.check(**self.notes.check(EDIT, it, **ada))) for it in rows]
        assert checks == [*map(bool, writ.allowed_actions(self.notes, [EDIT], rows, **ada))]
        return {row.id for row, is_allowed in zip(rows, checks, strict=True) if is_allowed}

    def filter(self):
        return self.notes.filter(self.node.writ.plan(**self.notes.plan(EDIT, **self.node.ada)))

    def create(self, note):
        return self.node.writ.check_create(self.notes, EDIT, note, **self.node.ada).allowed

    def update(self, before, note):
        return self.node.writ.check_update(self.notes, EDIT, before, note, **self.node.ada).allowed

    def open(self, id=OPEN):
        return self.notes.snapshot(note := self.db.get(Note, id)), note


@pytest.fixture
def site(node):
    with open_engine("sqlite") as engine, (site := Site(node, engine)).db:
        yield site


@pytest.mark.filterwarnings("ignore:.*noload")
@pytest.mark.parametrize("cut", CUTS)
@pytest.mark.parametrize("was_loaded", [False, True])
def test_load_options_hide_no_related_row(site, cut, was_loaded):
    _held = was_loaded and site.db.scalars(NOTES).all()
    rows = site.db.scalars(CUTS[cut]()).unique().all()
    assert site.allowed(rows) == {OPEN, EMPTY}
    assert site.open(SHARED)[0].values["docs:Key"] == ("bad",)
    site.db.close()
    assert site.allowed(rows) == set()


def test_criteria_of_a_listener_hide_no_related_row(site):
    @sql.event.listens_for(site.db, "do_orm_execute")
    def hide(state):
        if state.is_relationship_load:
            state.statement = state.statement.options(HIDDEN)

    rows = site.db.scalars(NOTES.options(EAGER)).all()
    assert site.allowed(rows) == {OPEN, EMPTY}
    site.db.close()
    assert site.allowed(rows) == set()


def test_criteria_hide_no_row_from_the_subquery_of_a_column(site):
    site.notes = site.declare(Note.first)
    for options, detached in ([], {OPEN, EMPTY}), ([HIDDEN], set()):
        rows = site.db.scalars(NOTES.options(*options)).all()
        assert site.allowed(rows) == {OPEN, EMPTY}
        site.db.close()
        assert site.allowed(rows) == detached


@pytest.mark.parametrize("write", SHARE)
def test_a_list_is_stale_after_a_write(site, write):
    rows = site.db.scalars(NOTES.options(EAGER)).all()
    SHARE[write](site.db)
    assert site.allowed(rows) == {EMPTY}
    site.db.commit()
    assert site.allowed(rows) == {EMPTY}
    site.db.close()
    assert site.allowed(rows) == set()


def test_a_check_flushes_as_a_list_does(site):
    rows = site.db.scalars(NOTES.options(EAGER)).all()
    site.db.add(Share(note_id=OPEN, grantee="bad"))
    assert site.allowed(rows) == {EMPTY}


@pytest.mark.parametrize("load", [orm.selectinload, orm.joinedload, orm.subqueryload, orm.lazyload])
def test_a_whole_list_needs_no_session(site, load):
    _held = site.db.scalars(NOTES).all()
    SHARE["flush"](site.db)
    criteria = orm.with_loader_criteria(Note, Note.id > 0)
    rows = site.db.scalars(NOTES.options(load(Note.shares), criteria)).unique().all()
    assert [len(it.shares) for it in rows] == [2, 0, 1, 0]
    site.db.add(Folder(id=2))
    site.db.commit()
    site.db.close()
    assert site.allowed(rows) == {EMPTY}


def test_a_list_is_stale_after_a_write_of_its_next_session(site):
    rows = site.db.scalars(NOTES.options(EAGER)).all()
    site.db.close()
    for write, wanted in (lambda db: None, {OPEN, EMPTY}), (SHARE["flush"], set()):
        with orm.Session(site.engine) as other:
            other.add_all(rows)
            write(other)
        assert site.allowed(rows) == wanted


def test_a_page_takes_one_query_for_a_hundred_rows(site):
    site.db.add_all(Note(id=id) for id in range(5, 151))
    rows, queries = site.db.scalars(NOTES).all(), []
    sql.event.listen(site.db.connection(), "before_execute", lambda *it: queries.append(it))
    buttons = site.node.writ.allowed_actions(site.notes, [EDIT], rows, **site.node.ada)
    assert (sum(map(bool, buttons)), len(queries)) == (148, 2)


def test_a_route_queries_the_session_of_its_row(node, site):
    asgi, rows = node.library.asgi, site.db.scalars(CUTS["criteria"]()).all()
    site.notes.load = lambda id: rows[id - 1]
    application = asgi.WritMiddleware(
        Router(default=Response()),
        client=node.async_writ,
        origin=node.url,
        routes=[asgi.Route("GET", "/notes/{id}", EDIT, site.notes)],
        subject=lambda scope: node.ada,
    )
    replies = [TestClient(application).get(f"/notes/{id}") for id in (OPEN, SHARED)]
    assert [it.status_code for it in replies] == [200, 403]


def test_an_async_session_trusts_only_a_whole_list(node):
    async def run(url):
        engine = create_async_engine(url)
        async with AsyncSession(engine) as db:
            rows = (await db.scalars(CUTS["criteria"]())).all()
            assert site.allowed(rows) == set()
            buttons = await node.async_writ.allowed_actions(site.notes, [EDIT], rows, **node.ada)
            assert [*map(bool, buttons)] == [True, False, False, True]
            db.expunge_all()
            rows = (await db.scalars(NOTES.options(EAGER))).all()
            assert site.allowed(rows) == {OPEN, EMPTY}
            before = site.notes.snapshot(rows[0])
            await db.run_sync(SHARE["flush"])
            assert site.allowed(rows) == set()
            assert not await node.async_writ.check_update(
                site.notes, EDIT, before, rows[0], **node.ada
            )
            assert site.allowed((await db.scalars(NOTES.options(EAGER))).all()) == {OPEN, EMPTY}
        await engine.dispose()

    with open_engine("postgres") as engine:
        site = Site(node, engine)
        asyncio.run(run(engine.url))


@pytest.fixture(params=["savepoint", "commit"])
def committed(request, site):
    """SQLite's driver sends no `BEGIN` before a savepoint, whose release then commits."""

    def committed(change):
        with site.db.begin_nested():
            change()
        if request.param == "commit":
            site.db.commit()
        # This begins a transaction that lacks the change.
        site.db.add(Note(id=99))

    return committed


@pytest.mark.parametrize("level", ["open", "secret"])
def test_a_committed_creation_is_an_error(site, committed, level):
    note = Note(id=9, level=level)
    committed(lambda: site.db.add(note))
    with pytest.raises(ValueError, match="committed"):
        site.create(note)


def test_the_denial_of_an_old_row_as_a_creation_is_an_error(site):
    with pytest.raises(ValueError, match="committed"):
        site.create(site.db.get(Note, SECRET))
    for level in "secret", "open":
        with site.db.begin():
            note = site.db.scalar(sql.insert(Note).values(id=9, level=level).returning(Note))
            assert site.create(note) is (level == "open")


@pytest.mark.parametrize("change", ["title", "level", *SHARE])
def test_a_committed_update_is_an_error(site, committed, change):
    before, note = site.open()
    committed(lambda: SHARE.get(change, lambda _: setattr(note, change, "secret"))(site.db))
    with pytest.raises(ValueError, match="committed"):
        site.update(before, note)


def test_a_savepoint_inside_a_transaction_is_rolled_back(site):
    site.db.add(Folder(id=2))
    with site.db.begin_nested():
        site.db.add(note := Note(id=9, level="secret"))
    assert not site.create(note)
    assert site.db.get(Note, 9) is None


def test_an_update_may_change_nothing(site, committed):
    before, note = site.open()
    assert site.update(before, note)
    committed(lambda: site.db.add(Folder(id=2)))
    note.level = "open"
    assert site.update(before, note)
    assert not site.update(*site.open(SECRET))


def test_a_snapshot_is_of_the_same_row(site):
    before, note = site.open()
    (other := site.db.get(Note, SECRET)).level = "open"
    for wrong in before, site.notes.snapshot(Note(id=SECRET, level="open", shares=[])):
        with pytest.raises(ValueError, match="another row"):
            site.update(wrong, other)
    assert other.level == "secret"
    before, note = site.open(EMPTY)
    note.id = 9
    site.db.flush()
    assert site.update(before, note)


def test_a_snapshot_without_a_model_has_the_same_arn(node):
    fields = {"id": node.library.Field("id")}
    notes, steps = node.library.Resource(NOTE, fields, absent=["docs:*"]), []
    stored = node.library.Stored(read=lambda: {"id": "2"}, rollback=lambda: steps.append(1))
    with pytest.raises(ValueError, match="another row"):
        node.writ.check_update(notes, EDIT, notes.snapshot({"id": "1"}), stored, **node.ada)
    assert steps


def test_a_snapshot_after_a_flushed_change_is_refused(site):
    note = site.db.get(Note, SECRET)
    for change in [
        lambda: (setattr(note, "level", "open"), site.db.scalars(NOTES).all()),
        lambda: site.db.execute(sql.update(Note).values(level="open")),
    ]:
        assert note.level == "secret"
        change()
        with pytest.raises(ValueError, match="already changed"):
            site.notes.snapshot(note)
        site.db.rollback()


def test_a_snapshot_may_follow_a_change_that_was_checked_or_undone(site):
    for title in "a", "b":
        before, note = site.open()
        note.title = title
        assert site.update(before, note)
    savepoint = site.db.begin_nested()
    note.title = "c"
    site.db.flush()
    savepoint.rollback()
    assert site.update(*site.open())


def test_a_filter_that_is_not_joined_to_the_selected_rows_is_refused(site):
    where, other = site.filter(), orm.aliased(Note)
    for query in [
        sql.select(other.id).join(Note.folder).where(where),
        sql.select(other.id).where(Note.folder_id == Folder.id, where),
        sql.select(other.id, Note.id).where(where),
        sql.select(other.id, sql.case((where, 1))),
        sql.select(other.id).where(sql.case((where, other.id)) > 0),
        sql.select(sql.func.count(other.id).filter(where)),
        sql.update(Share).values(grantee="a").where(Note.folder_id == Folder.id, where),
    ]:
        with pytest.raises(sql.exc.CompileError, match="include_aliases"):
            site.db.execute(query)
    for query in [
        sql.select(sql.func.count(Note.id).filter(where)),
        sql.select(sql.func.count()).select_from(Folder).join(Folder.notes).where(where),
        sql.select(sql.func.count(other.id)).where(other.id == Note.id, where),
    ]:
        assert site.db.scalar(query) == 2


@pytest.mark.parametrize("load", [orm.selectinload, orm.joinedload, orm.subqueryload])
def test_an_eager_load_keeps_a_filter_on_the_subquery_of_a_column(site, load):
    site.notes = site.declare(Note.first)
    criteria = orm.with_loader_criteria(Note, site.filter(), include_aliases=True)
    folder = site.db.scalars(sql.select(Folder).options(load(Folder.notes), criteria)).unique()
    assert {it.id for it in folder.one().notes} == {OPEN, EMPTY}
    site.db.close()
    rows = site.db.scalars(NOTES.options(load(Note.shares), criteria)).unique()
    assert {it.id: len(it.shares) for it in rows} == {OPEN: 1, EMPTY: 0}


def test_a_load_that_would_change_the_subquery_of_a_column_is_refused(site):
    site.db.add(Folder(id=2, name="bad", notes=[Note(id=9)]))
    site.db.commit()

    def listed(field, load):
        site.db.close()
        site.notes = site.declare(field)
        criteria = orm.with_loader_criteria(Note, site.filter(), include_aliases=True)
        folders = site.db.scalars(sql.select(Folder).options(load(Folder.notes), criteria))
        return {note.id for folder in folders.unique() for note in folder.notes}

    with pytest.raises(sql.exc.CompileError, match="`Related`"):
        listed(Note.place, orm.subqueryload)
    related = site.node.library.sqlalchemy.Related(Note.folder, Folder.name)
    for field, load in [
        (Note.place, orm.selectinload),
        (Note.place, orm.joinedload),
        (related, orm.subqueryload),
    ]:
        assert listed(field, load) == {OPEN, SHARED, EMPTY}
