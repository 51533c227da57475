"""Runs programs on native SQLite. Reads one JSON request in each line, and answers with one line."""

import collections
import contextlib
import json
import re
import sqlite3
import sys

TABLES = "SELECT name, sql FROM main.sqlite_schema WHERE type = 'table'"
KEY = re.compile(r'REFERENCES "?(\w+)"?([^,]*?)(?=,|\)$)')
# The attributes of the model that ROLLBACK TO restores.
HISTORY = ("created", "read", "saved", "copied", "fills", "dropped", "refusal", "owed", "violations", "losses")
Loss = collections.namedtuple("Loss", "names has_deletions old_rows was_read")
LOST_ROWS = "DROP TABLE would delete or change rows of other tables"

# Older releases ignore a count of violations that has fallen below zero, unlike the server's SQLite.
assert sqlite3.sqlite_version_info >= (3, 51), f"Python has loaded SQLite {sqlite3.sqlite_version}"


def after_reading(losses, tables):
    return [one._replace(was_read=True) if one.names[-1] in tables else one for one in losses]


class Native:
    """A database, and a connection that does exactly what SQLite does."""

    is_covered = False
    # Whether SQLite's count of violations may be wrong, because of orphans that predate the transaction,
    # or because a table whose child rows are being kept is dropped again with foreign keys off.
    may_miscount = False

    def __init__(self, setup, enforces):
        self.enforces = enforces
        self.db = sqlite3.connect(":memory:", isolation_level=None, cached_statements=0)
        for sql in setup:
            self.db.execute(sql)
        self.db.execute(f"PRAGMA foreign_keys = {enforces:d}")

    def reconnect(self):
        # A deserialized database would leave its uncommitted changes out of the next image.
        copy = sqlite3.connect(":memory:")
        copy.deserialize(self.db.serialize())
        self.db = sqlite3.connect(":memory:", isolation_level=None, cached_statements=0)
        copy.backup(self.db)
        self.db.execute(f"PRAGMA foreign_keys = {self.enforces:d}")

    def next_script(self):
        self.reconnect()

    def rows(self, sql, *args):
        return self.db.execute(sql, args).fetchall()

    def run(self, sql):
        return self.rows(sql)

    def changes(self):
        return self.rows("SELECT changes()")[0][0]


class Model(Native):
    """The rule of `foreign-keys auto`, less the clause `without`.

    SQLite itself carries out the actions: the model points a child table at a ghost of its old parent, and deletes the ghost's rows.
    """

    def __init__(self, setup, without, is_driver):
        super().__init__([*setup, "CREATE TABLE ghost (id INTEGER PRIMARY KEY)"], True)
        self.setup, self.without, self.is_driver = setup, without, is_driver
        # The statements so far, each with whether it failed and whether it changed rows. None is a new connection.
        self.log = []
        # The positions in the log of the drops whose table has since been replaced by an older one.
        self.replaced = set()
        # Whether this connection has itself turned foreign keys on or off.
        self.has_chosen = False

    def has(self, correction):
        return self.without not in (correction, "corrections")

    def next_script(self):
        self.log.append((None, False, False))
        self.has_chosen = False
        self.reconnect()

    def run(self, sql):
        """Runs a statement. If it shows that an earlier drop was part of a rebuild, starts the program again with that knowledge."""
        known = self.replaced
        rows = self.run_logged(sql)
        if self.replaced != known:
            log, replaced = self.log, self.replaced
            self.__init__(self.setup, self.without, self.is_driver)
            self.replaced = replaced
            for at, (one, has_failed, has_changed) in enumerate(log):
                try:
                    if one is None:
                        self.next_script()
                    elif has_failed and not has_changed and at > min(replaced - known):
                        self.log.append(("VALUES (1)", False, False))
                    else:
                        self.run_logged(one)
                except sqlite3.Error:
                    if not has_failed:
                        self.run_logged("ROLLBACK")
                        raise
        return rows

    def run_logged(self, sql):
        before = self.db.total_changes
        try:
            rows = self.run_once(sql)
        except sqlite3.Error:
            self.log.append((sql, True, "OR FAIL" in sql and self.db.total_changes > before))
            raise
        self.log.append((sql, False, False))
        return rows

    def run_once(self, sql):
        verb, *words = sql.split()
        self.refilled = None
        if not self.db.in_transaction:
            self.created, self.read, self.copied, self.owed, self.savepoints = set(), set(), set(), [], []
            self.violations, self.saved, self.fills, self.dropped, self.refusal = set(), set(), set(), set(), None
            self.has_acted, self.losses, self.consents = False, [], self.has_chosen
            self.old_orphans = {one[1:] for one in self.orphans()} if verb in ("BEGIN", "SAVEPOINT") else set()
        self.has_chosen |= sql.startswith("PRAGMA foreign_keys") and not self.db.in_transaction
        if sql.startswith("PRAGMA foreign_keys") and self.has("consent"):
            self.consents = words[-1] == "ON"
        names = [name for name, _ in self.savepoints]
        if verb == "COMMIT" or (verb == "RELEASE" and names[:1] == words):
            return self.commit(sql)
        if match := re.match(r"INSERT .*?INTO (\w+)", sql):
            self.db.execute(f"EXPLAIN {sql}").close()
            self.restore(match[1])
        if verb in ("INSERT", "UPDATE", "DELETE", "CREATE", "ALTER", "DROP"):
            self.forget_restored(match and match[1])
        if sql.startswith("DROP TABLE"):
            rows = self.drop(words[-1], sql)
        elif match and self.owed:
            rows = self.refill(match[1], sql)
        else:
            rows = self.write(sql) if verb in ("INSERT", "UPDATE", "DELETE") else self.rows(sql)
        if verb in ("BEGIN", "SAVEPOINT"):
            self.savepoints.append((words[0] if verb == "SAVEPOINT" else None, {name: getattr(self, name) for name in HISTORY}))
        elif verb == "RELEASE":
            del self.savepoints[names.index(words[0]) :]
        elif verb == "ROLLBACK":
            self.rows("PRAGMA writable_schema = RESET")
            if words and self.without != "savepoints":
                vars(self).update(self.savepoints[names.index(words[1])][1])
        elif verb == "ALTER":
            self.rename(words[1], words[-1])
        elif not sql.startswith("CREATE VIEW"):
            self.note(sql)
        return rows

    @contextlib.contextmanager
    def noting_violations(self):
        """Records the rows that lose their parent meanwhile. Kept rows make SQLite's own count unreliable."""
        before = self.orphans()
        try:
            yield
        finally:
            self.violations = self.violations.union(self.orphans() - before)

    def is_confirmed(self):
        return self.consents or self.is_driver or not self.has("losses")

    def keyed_rows(self):
        return {name: self.rows(f"SELECT * FROM main.{name}") for name, sql in self.rows(TABLES) if KEY.search(sql)}

    @contextlib.contextmanager
    def noting_losses(self, parent, is_confirmed, restorers=()):
        """Records the other tables whose rows change meanwhile, each with its old rows if it may get them back."""
        before = self.keyed_rows()
        yield
        for name, rows in self.keyed_rows().items():
            if not is_confirmed and name != parent and rows != before[name]:
                has_deletions = len(rows) < len(before[name])
                is_restored = has_deletions and name in restorers and self.has("refills")
                self.losses = [*self.losses, Loss((name,), has_deletions, before[name] if is_restored else None, False)]

    def forget_restored(self, filled=None):
        if not self.losses or any(loss.old_rows and loss.names[-1] == filled for loss in self.losses):
            return
        tables, remaining = self.keyed_rows(), []
        for loss in self.losses:
            rows = tables.get(loss.names[-1], [])
            if not loss.old_rows or len(rows) < len(loss.old_rows):
                remaining.append(loss)
            elif collections.Counter(loss.old_rows) - collections.Counter(rows):
                remaining.append(loss._replace(old_rows=None))
        self.losses = remaining

    def has_lost_rows(self):
        tables = dict(self.rows(TABLES))
        return any(loss.has_deletions or any(KEY.search(tables.get(name, "")) for name in loss.names) for loss in self.losses)

    def write(self, sql):
        if self.owed and sql.startswith("DROP TABLE"):
            self.may_miscount |= any(table == sql.split()[-1] and tuple(rest) in self.old_orphans for table, *rest in self.orphans())
        with self.noting_violations():
            rows = super().run(sql)
        # SQLite counts the copy of an old orphan as a violation, unless kept rows happen to make up for it.
        copies = {one for one in self.violations if one[1:] in self.old_orphans}
        self.violations = self.violations - copies
        self.may_miscount |= bool(copies)
        return rows

    def refill(self, table, sql):
        """Inserts rows while child rows are being kept. If that fails, those must not be the reason."""
        try:
            return self.write(sql)
        except sqlite3.IntegrityError as error:
            if "FOREIGN KEY" not in str(error):
                raise
        with self.noting_violations(), self.pointing(lambda child, parent: None if parent == table != child else parent):
            rows = self.rows(sql)
            self.refilled = super().changes()
            return rows

    def changes(self):
        return super().changes() if self.refilled is None else self.refilled

    def note(self, sql):
        read = set(re.findall(r"SELECT .* FROM (\w+)", sql))
        if sql.startswith("SELECT count(*)") and self.without != "counts":
            read = set()
        if "shown" in read:
            read = {self.rows("SELECT sql FROM sqlite_schema WHERE name = 'shown'")[0][0].split()[-1].strip('"')}
        self.read = self.read | read
        for _, history in self.savepoints if sql.startswith("SELECT") else ():
            history.update(read=history["read"] | read, saved=history["saved"] | read, losses=after_reading(history["losses"], read))
        created = re.match(r"CREATE (?:TEMP )?TABLE (\w+)( AS)?", sql)
        inserted = re.match(r"INSERT .*?INTO (\w+)", sql)
        self.saved = self.saved | (read - {inserted[1]} if inserted and self.has("saves") else read)
        self.losses = after_reading(self.losses, read - {inserted[1]} if inserted else read)
        if inserted and self.has("renames"):
            self.fills = self.fills | {(inserted[1], source, source in read) for source in self.read - {inserted[1]}}
        if created:
            self.fills = {one for one in self.fills if one[1] != created[1]}
            self.dropped = {one for one in self.dropped if one[1] != created[1]}
            self.created = self.created | {created[1]}
        if (created and (created[2] or self.without == "fills")) or (inserted and (inserted[1] in self.created or self.without == "created")):
            self.copied = self.copied | (set(dict(self.rows(TABLES))) if self.without == "reads" else self.read)

    def rename(self, old, new):
        def follow(tables):
            return {new if table == old else table for table in tables} - {None}

        self.losses = [
            one._replace(names=(*one.names, new)) if new and one.names[-1] == old else one
            for one in self.losses
            if new or one.was_read or one.names[-1] != old
        ]
        is_copy = old in self.created or any(one[:2] == (old, new) for one in self.fills)
        self.saved = follow(self.saved - {old} if is_copy else self.saved) | (self.saved if self.without == "rebuilt child" else set())
        self.read = follow(self.read - (self.created & {old}))
        self.replaced = self.replaced | {at for copy, table, at in self.dropped if (copy, table) == (old, new)}
        self.fills, self.dropped = (
            {(name, new or old if table == old else table, rest) for copy, table, rest in pairs for name in follow({copy}) if table != new}
            for pairs in (self.fills, self.dropped)
        )
        self.created, self.copied = follow(self.created), follow(self.copied)
        self.violations = {(new if table == old else table, *rest) for table, *rest in self.violations}
        self.owed = [
            (new if child == old else child, new or old if parent == old else parent, ids, follow(restorers), is_confirmed)
            for child, parent, ids, restorers, is_confirmed in self.owed
            if child != old or new
        ]

    def children(self, parent, action=""):
        key = re.compile(rf'REFERENCES "?{parent}\b"?( \(id\))? ON DELETE {action}')
        return [name for name, sql in self.rows(TABLES) if name != parent and key.search(sql)]

    def restorers(self, child, seen=()):
        if child in seen or (child not in self.saved and self.without != "reads child"):
            return set()
        return {child}.union(*(self.restorers(one, (*seen, child)) for one in self.children(child, "CASCADE")))

    def drop(self, table, sql):
        is_copied = (table in self.copied or len(self.log) in self.replaced) and self.without != "keeps"
        fills = [] if is_copied else [one for one in self.fills if one[1] == table]
        is_parent = self.rows("PRAGMA foreign_keys")[0][0] and any(key[1] == table for _, one in self.rows(TABLES) for key in KEY.finditer(one))
        try:
            self.drop_as(table, sql, is_copied)
        except sqlite3.Error as error:
            if not (is_parent and any(is_selected for *_, is_selected in fills)):
                raise
            self.drop_as(table, sql, True)
            self.refusal = self.refusal or error
        if is_parent:
            self.dropped = self.dropped | {(copy, table, len(self.log)) for copy, *_ in fills}
        return []

    def drop_as(self, table, sql, is_copied):
        tables = dict(self.rows(TABLES))
        enforces = self.rows("PRAGMA foreign_keys")[0][0] and table in tables
        is_exempt = self.without != "prefixes" and any(prefix + table in tables for prefix in ("__new_", "_alembic_tmp_"))
        is_parent = any(key[1] == table for one in tables.values() for key in KEY.finditer(one))
        if enforces and is_parent and (is_exempt or is_copied):
            self.is_covered = True
            self.may_miscount |= is_exempt and any(parent == table for _, parent, *_ in self.owed)
            ids = [id for id, in self.rows(f"SELECT id FROM main.{table}")]
            restorable = self.children(table, "CASCADE" if self.has("cascades") else "")
            owed = [] if is_exempt else [(child, table, ids, self.restorers(child) if child in restorable else set(), self.is_confirmed()) for child in self.children(table)]
            with self.pointing(lambda child, parent: None if table in (child, parent) else parent):
                self.rows(sql)
            self.owed = self.owed + owed
            if self.without == "inserts":
                for child in sorted(self.saved):
                    self.restore(child)
        elif enforces and is_parent and any(child == table for child, *_ in self.owed):
            self.drop_owing(table, sql)
        elif enforces and is_parent and not (self.db.in_transaction or self.has_chosen or self.without == "refusals"):
            self.drop_alone(table, sql)
        else:
            with self.noting_losses(table, self.is_confirmed()):
                self.write(sql)
        self.rename(table, None)

    def drop_alone(self, table, sql):
        """Drops a parent table outside a transaction, unless that affects the rows of other tables."""
        self.rows("BEGIN")
        try:
            with self.noting_losses(table, False):
                self.write(sql)
            if self.has_lost_rows():
                self.is_covered = True
                raise sqlite3.OperationalError(LOST_ROWS)
            self.rows("COMMIT")
        except sqlite3.Error:
            self.db.rollback()
            raise

    def drop_owing(self, table, sql):
        """Drops a child table that is also a parent, once its rows without a parent are dealt with."""
        self.rows("SAVEPOINT owing")
        try:
            for child, parent, ids, _, is_confirmed in self.owed:
                if child == table:
                    with self.noting_losses(parent, is_confirmed):
                        self.act_on_orphans(child, parent, ids)
            with self.noting_losses(table, self.is_confirmed()):
                self.write(sql)
        except sqlite3.Error:
            self.rows("ROLLBACK TO owing")
            self.rows("PRAGMA writable_schema = RESET")
            raise
        finally:
            self.rows("RELEASE owing")

    def act_on_orphans(self, child, parent, ids):
        is_back = parent in dict(self.rows(TABLES))
        present = {id for id, in self.rows(f"SELECT id FROM main.{parent}")} if is_back else set()
        if gone := set(ids) - present:
            self.act(child, parent, gone)
            if child == parent:
                self.act_on_orphans(child, parent, present)

    def restore(self, table):
        for at, (child, parent, ids, restorers, is_confirmed) in enumerate(self.owed):
            if table in restorers and child != parent and self.without != "restores":
                with self.noting_losses(parent, is_confirmed, restorers):
                    self.act(child, parent, ids)
                self.owed = [*self.owed[:at], (child, parent, [], set(), is_confirmed), *self.owed[at + 1 :]]

    def act(self, child, parent, ids):
        """Does to a child table what the deletion of these parent rows does. The commit checks the result."""
        self.has_acted = True
        tables = dict(self.rows(TABLES))
        defers = self.rows("PRAGMA defer_foreign_keys")[0][0]
        self.db.executemany("REPLACE INTO ghost VALUES (?)", [(id,) for id in ids])
        with self.pointing(lambda one, to: "ghost" if (one, to) == (child, parent) else to if to in tables else None):
            self.rows("PRAGMA defer_foreign_keys = ON")
            with self.noting_violations():
                self.rows("DELETE FROM ghost")
            self.rows(f"PRAGMA defer_foreign_keys = {defers}")

    @contextlib.contextmanager
    def pointing(self, target):
        """Points each foreign key at `target(child, parent)` for a while, or removes the key if that is None."""

        def write(definitions):
            self.rows("PRAGMA writable_schema = ON")
            self.db.executemany("UPDATE sqlite_schema SET sql = ?2 WHERE name = ?1", definitions)
            self.rows("PRAGMA writable_schema = RESET")

        def pointed(child, key):
            parent = target(child, key[1])
            return f"REFERENCES {parent}{key[2]}" if parent else ""

        original = self.rows(TABLES)
        write([(name, KEY.sub(lambda key: pointed(name, key), sql)) for name, sql in original])
        try:
            yield
        finally:
            write(original)

    def commit(self, sql):
        if not (self.owed or self.has_acted or self.refusal or self.losses):
            return self.rows(sql)
        failure = sqlite3.IntegrityError("FOREIGN KEY constraint failed")
        if self.violations.intersection(self.orphans()):
            raise failure
        self.forget_restored()
        for child, parent, ids, _, is_confirmed in self.owed if self.without != "commit" else ():
            with self.noting_losses(parent, is_confirmed):
                self.act_on_orphans(child, parent, ids)
        if self.violations.intersection(self.orphans()):
            self.run_once("ROLLBACK")
            raise failure
        if self.has_lost_rows():
            self.is_covered = True
            self.run_once("ROLLBACK")
            raise sqlite3.OperationalError(LOST_ROWS)
        if not (self.owed or self.has_acted or self.refusal):
            return self.rows(sql)
        if refusal := self.refusal:
            self.run_once("ROLLBACK")
            raise refusal
        try:
            return self.rows(sql)
        except sqlite3.IntegrityError:
            # SQLite has counted violations that no longer exist, so commit by way of a copy.
            self.reconnect()
            return []

    def orphans(self):
        """Counts the references without a parent, by table, column and value."""
        found = collections.Counter()
        tables = dict(self.rows(TABLES))
        for table, sql in tables.items():
            for column, parent in re.findall(r'(\w+)(?: DEFAULT 1)? REFERENCES "?(\w+)', sql):
                present = f"SELECT id FROM main.{parent}" if parent in tables else ""
                query = f"SELECT {column} FROM main.{table} WHERE {column} NOT NULL AND {column} NOT IN ({present})"
                found.update((table, column, value) for value, in self.rows(query))
        return found


def outcome_of(database, sql):
    try:
        rows = database.run(sql.replace("BEGIN CONCURRENT", "BEGIN"))
    except sqlite3.Error as error:
        return {"error": str(error)}
    return {"rows": rows, "changes": database.changes()}


def answer(setup, scripts, mode, without, is_driver, is_session, stops_at_error):
    database = Model(setup, without, is_driver) if mode == "auto" else Native(setup, mode == "on")
    outcomes = []
    for script in scripts:
        if outcomes and not is_session:
            database.next_script()
        outcomes.append([])
        for sql in script:
            outcomes[-1].append(outcome_of(database, sql))
            if stops_at_error and "error" in outcomes[-1][-1]:
                break
        if database.db.in_transaction:
            database.run("ROLLBACK")
    schema = database.rows("SELECT type, name, sql FROM main.sqlite_schema WHERE name <> 'ghost'")
    tables = [name for type, name, _ in schema if type == "table" and not name.startswith("search_")]
    rows = [[name, *row] for name in tables for row in database.rows(f"SELECT * FROM main.{name}")]
    return {"outcomes": outcomes, "schema": schema, "rows": rows, "isCovered": database.is_covered, "mayMiscount": database.may_miscount}


for line in sys.stdin:
    try:
        print(json.dumps(answer(**json.loads(line))), flush=True)
    except sqlite3.Error as error:
        print(json.dumps({"badSetup": str(error)}), flush=True)
