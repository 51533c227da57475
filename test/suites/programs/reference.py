"""Runs programs on native SQLite. Reads one JSON request in each line, and answers with one line."""

import collections
import contextlib
import json
import re
import sqlite3
import sys

TABLES = "SELECT name, sql FROM main.sqlite_schema WHERE type = 'table'"
KEY = re.compile(r'REFERENCES "?(\w+)"?([^,]*?)(?=,|\)$)')

# Older releases ignore a count of violations that has fallen below zero, unlike the server's SQLite.
assert sqlite3.sqlite_version_info >= (3, 51), f"Python has loaded SQLite {sqlite3.sqlite_version}"


class Native:
    """A database, and a connection that does exactly what SQLite does."""

    is_covered = False
    # Whether SQLite's count of violations may be wrong, because of orphans that predate the transaction.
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

    def __init__(self, setup, without):
        super().__init__([*setup, "CREATE TABLE ghost (id INTEGER PRIMARY KEY)"], True)
        self.without = without

    def run(self, sql):
        verb, *words = sql.split()
        self.refilled = None
        if not self.db.in_transaction:
            self.created, self.read, self.copied, self.owed, self.savepoints = set(), set(), set(), [], []
            self.violations = set()
            self.has_acted = False
            self.old_orphans = {one[1:] for one in self.orphans()} if verb in ("BEGIN", "SAVEPOINT") else set()
        names = [name for name, _ in self.savepoints]
        if verb == "COMMIT" or (verb == "RELEASE" and names[:1] == words):
            return self.commit(sql)
        if match := re.match(r"INSERT .*?INTO (\w+)", sql):
            self.db.execute(f"EXPLAIN {sql}").close()
            self.restore(match[1])
        if sql.startswith("DROP TABLE"):
            rows = self.drop(words[-1], sql)
        elif match and self.owed:
            rows = self.refill(match[1], sql)
        else:
            rows = self.write(sql) if verb in ("INSERT", "UPDATE", "DELETE") else self.rows(sql)
        if verb in ("BEGIN", "SAVEPOINT"):
            self.savepoints.append((words[0] if verb == "SAVEPOINT" else None, (self.created, self.read, self.copied, self.owed, self.violations)))
        elif verb == "RELEASE":
            del self.savepoints[names.index(words[0]) :]
        elif verb == "ROLLBACK":
            self.rows("PRAGMA writable_schema = RESET")
            if words and self.without != "savepoints":
                self.created, self.read, self.copied, self.owed, self.violations = self.savepoints[names.index(words[1])][1]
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
        if "shown" in read:
            read = {self.rows("SELECT sql FROM sqlite_schema WHERE name = 'shown'")[0][0].split()[-1].strip('"')}
        self.read = self.read | read
        if sql.startswith("SELECT"):
            self.savepoints = [(name, (made, seen | read, *rest)) for name, (made, seen, *rest) in self.savepoints]
        created = re.match(r"CREATE (?:TEMP )?TABLE (\w+)( AS)?", sql)
        inserted = re.match(r"INSERT .*?INTO (\w+)", sql)
        if created:
            self.created = self.created | {created[1]}
        if (created and (created[2] or self.without == "fills")) or (inserted and (inserted[1] in self.created or self.without == "created")):
            self.copied = self.copied | (set(dict(self.rows(TABLES))) if self.without == "reads" else self.read)

    def rename(self, old, new):
        def follow(tables):
            return {new if table == old else table for table in tables} - {None}

        self.read = follow(self.read - (self.created & {old})) | (self.read if self.without == "rebuilt child" else set())
        self.created, self.copied = follow(self.created), follow(self.copied)
        self.violations = {(new if table == old else table, *rest) for table, *rest in self.violations}
        self.owed = [
            (new if child == old else child, new or old if parent == old else parent, ids, follow(restorers))
            for child, parent, ids, restorers in self.owed
            if child != old or new
        ]

    def children(self, parent, action=""):
        key = re.compile(rf'REFERENCES "?{parent}\b"?( \(id\))? ON DELETE {action}')
        return [name for name, sql in self.rows(TABLES) if name != parent and key.search(sql)]

    def restorers(self, child, seen=()):
        if child in seen or (child not in self.read and self.without != "reads child"):
            return set()
        return {child}.union(*(self.restorers(one, (*seen, child)) for one in self.children(child, "CASCADE")))

    def drop(self, table, sql):
        tables = dict(self.rows(TABLES))
        enforces = self.rows("PRAGMA foreign_keys")[0][0] and table in tables
        is_exempt = self.without != "prefixes" and any(prefix + table in tables for prefix in ("__new_", "_alembic_tmp_"))
        is_parent = any(key[1] == table for one in tables.values() for key in KEY.finditer(one))
        is_copied = table in self.copied and self.without != "keeps"
        if enforces and is_parent and (is_exempt or is_copied):
            self.is_covered = True
            ids = [id for id, in self.rows(f"SELECT id FROM main.{table}")]
            owed = [] if is_exempt else [(child, table, ids, self.restorers(child)) for child in self.children(table)]
            with self.pointing(lambda child, parent: None if table in (child, parent) else parent):
                self.rows(sql)
            self.owed = self.owed + owed
            if self.without == "inserts":
                for child in sorted(self.read):
                    self.restore(child)
        elif enforces and is_parent and any(child == table for child, *_ in self.owed):
            self.drop_owing(table, sql)
        else:
            self.write(sql)
        self.rename(table, None)
        return []

    def drop_owing(self, table, sql):
        """Drops a child table that is also a parent, once its rows without a parent are dealt with."""
        self.rows("SAVEPOINT owing")
        try:
            for child, parent, ids, _ in self.owed:
                if child == table:
                    self.act_on_orphans(child, parent, ids)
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
        for at, (child, parent, ids, restorers) in enumerate(self.owed):
            if table in restorers and child != parent and self.without != "restores":
                self.act(child, parent, ids)
                self.owed = [*self.owed[:at], (child, parent, [], set()), *self.owed[at + 1 :]]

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
        if not (self.owed or self.has_acted):
            return self.rows(sql)
        failure = sqlite3.IntegrityError("FOREIGN KEY constraint failed")
        if self.violations.intersection(self.orphans()):
            raise failure
        for child, parent, ids, _ in self.owed if self.without != "commit" else ():
            self.act_on_orphans(child, parent, ids)
        if self.violations.intersection(self.orphans()):
            self.run("ROLLBACK")
            raise failure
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


def answer(setup, scripts, mode, without, is_session, stops_at_error):
    database = Model(setup, without) if mode == "auto" else Native(setup, mode == "on")
    outcomes = []
    for script in scripts:
        if outcomes and not is_session:
            database.reconnect()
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
