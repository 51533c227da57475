"""A consumer that knows nothing but docs/reference/changes.md, and its judge.

Usage: consumer.py FOLDER, with a JSON list of readers as input. A reader has `file`, with the lines of its typed feed, and `tables` or null.
Whenever a commit inserts the number N into the table `checkpoints`, the copy must equal FOLDER/N.db. Prints how many comparisons were made.
"""

import base64
import json
import os
import sqlite3
import sys


def quoted(name):
    return '"' + name.replace('"', '""') + '"'


def bound(value):
    """The placeholder and the parameter for a typed value."""
    if not isinstance(value, dict):
        return "?", value
    if "base64" in value:
        return "?", base64.b64decode(value["base64"])
    return "CAST(? AS TEXT)", base64.b64decode(value["textBase64"])


class Copy:
    def __init__(self, path):
        self.db = sqlite3.connect(path, isolation_level=None)
        self.db.executescript("PRAGMA foreign_keys=OFF; PRAGMA ignore_check_constraints=ON; PRAGMA synchronous=OFF")

    def commit(self, changes):
        self.db.execute("BEGIN")
        # Triggers must not fire, so they are dropped before each change of rows and created again before anything else.
        suspended = None
        for change in [*changes, None]:
            is_row = change is not None and "key" in change
            if is_row and suspended is None:
                suspended = self.db.execute("SELECT name, sql FROM sqlite_schema WHERE type = 'trigger'").fetchall()
                for name, _ in suspended:
                    self.db.execute(f"DROP TRIGGER {quoted(name)}")
            if not is_row:
                for _, sql in suspended or []:
                    self.db.execute(sql)
                suspended = None
            try:
                if change is not None:
                    (self.change_row if is_row else self.change_schema)(change)
            except sqlite3.Error as error:
                raise AssertionError(f"{error}: {json.dumps(change)[:1500]}") from None
        self.db.execute("COMMIT")

    def change_schema(self, change):
        if change["op"] == "create":
            self.db.execute(change["sql"])
        elif change["op"] == "drop":
            self.db.execute(f"DROP {change['type']} {'IF EXISTS' if 'shadowOf' in change else ''} {quoted(change['name'])}")
        else:
            for statement in change["statements"]:
                self.db.execute(statement)

    def change_row(self, change):
        table = quoted(change["table"])
        columns = self.db.execute("SELECT name, hidden FROM pragma_table_xinfo(?)", (change["table"],)).fetchall()
        identity = change["key"]
        if "rowid" in change:
            identity = {rowid_name(name for name, _ in columns): change["rowid"]}
        if change["op"] == "delete":
            values = [bound(value) for value in identity.values()]
            terms = [f"{quoted(name)} = {place} COLLATE BINARY" for name, (place, _) in zip(identity, values)]
            self.db.execute(f"DELETE FROM {table} WHERE {' AND '.join(terms)}", [value for _, value in values])
            return
        generated = {name for name, hidden in columns if hidden}
        row = {name: bound(value) for name, value in {**change["new"], **identity}.items() if name not in generated}
        places = ", ".join(place for place, _ in row.values())
        self.db.execute(f"REPLACE INTO {table} ({', '.join(map(quoted, row))}) VALUES ({places})", [value for _, value in row.values()])


def rowid_name(columns):
    taken = {name.lower() for name in columns}
    return next(name for name in ("rowid", "_rowid_", "oid") if name not in taken)


def content(path, tables):
    """The schema, and `typeof` and `hex` of every value. `hex` prints 15 digits of a real and no sign of zero, so reals also come exactly."""
    db = sqlite3.connect(path)
    kinds = {name: (kind, without_rowid) for name, kind, without_rowid in db.execute("SELECT name, type, wr FROM pragma_table_list")}
    found = {}
    for kind, name, table, sql in db.execute("SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*'").fetchall():
        is_shadow = kind == "table" and kinds[name][0] == "shadow"
        if tables is not None and table.lower() not in tables and not (is_shadow and name.rsplit("_", 1)[0] in tables):
            continue
        # The quotes in a shadow table's name depend on whether its virtual table was ever renamed.
        found[f"{kind} {name}"] = sql[sql.index("(") :] if is_shadow else sql
        if kind != "table":
            continue
        if kinds[name][0] == "virtual":
            found[f"the rows of {name}"] = db.execute(f"SELECT count(*) FROM {quoted(name)}").fetchall()
            continue
        columns = [one for (one,) in db.execute("SELECT name FROM pragma_table_xinfo(?)", (name,))]
        # Older releases of SQLite store -0.0 as 0.0 in a column of type REAL, whatever the feed says.
        reals = {one for (one,) in db.execute("SELECT name FROM pragma_table_xinfo(?) WHERE type LIKE 'real'", (name,))}
        terms = [*(f"iif({quoted(one)} = 0, 0.0, {quoted(one)})" if one in reals else quoted(one) for one in columns), *([] if kinds[name][1] else [rowid_name(columns)])]
        shown = ", ".join(f"typeof({one}), hex({one}), iif(typeof({one}) = 'real', {one}, NULL)" for one in terms)
        found[f"the rows of {name}"] = sorted(map(repr, db.execute(f"SELECT {shown} FROM {quoted(name)} NOT INDEXED")))
    db.close()
    return found


def follow(folder, file, tables):
    copy = Copy(file + ".db")
    pending, comparisons = [], 0
    with open(file, encoding="utf-8") as lines:
        # `splitlines` ends a line at more characters than any other reader.
        for line in map(json.loads, lines.read().splitlines()):
            pending += line["changes"]
            if "cursor" not in line:
                continue
            copy.commit(pending)
            reached = [one["new"]["n"] for one in pending if one["op"] == "insert" and one["table"] == "checkpoints"]
            pending = []
            if not reached:
                continue
            ours, theirs = content(file + ".db", None), content(os.path.join(folder, f"{reached[-1]}.db"), tables)
            for key in ours.keys() | theirs.keys():
                assert ours.get(key) == theirs.get(key), f"{key} at {reached[-1]} with {tables}:\n{ours.get(key)!s:.1500}\n{theirs.get(key)!s:.1500}"
            comparisons += 1
    return comparisons


print(json.dumps([follow(sys.argv[1], one["file"], one["tables"]) for one in json.load(sys.stdin)]))
