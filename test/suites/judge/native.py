"""Native SQLite for the judge. Reads one JSON request in each line, and answers with one line.

A world is a database file with one connection for each session. Its copy is made by running all its statements again, because the
settings and temporary tables of a connection cannot be copied.
"""

import itertools
import json
import os
import re
import shutil
import sqlite3
import sys
import tempfile


def rebuild(connection, table, column, definition):
    """Gives a column another definition, which native SQLite can only do by making the table again.

    The table's CREATE statement has one column in each line. No transaction may be open.
    """
    query = "SELECT sql FROM sqlite_schema WHERE tbl_name = ? AND sql IS NOT NULL ORDER BY type DESC"
    create, *indexes = [sql for sql, in connection.execute(query, (table,))]
    create = re.sub(rf"^{column}\b[^,\n]*", f"{column} {definition}", create, count=1, flags=re.M)
    names = [name for name, in connection.execute("SELECT name FROM pragma_table_info(?)", (table,))]
    names += [] if "WITHOUT ROWID" in create else ["rowid"]
    rows = connection.execute(f"SELECT {', '.join(names)} FROM {table}").fetchall()
    (foreign_keys,) = connection.execute("PRAGMA foreign_keys").fetchone()
    connection.execute("PRAGMA foreign_keys = OFF")
    connection.execute("BEGIN")
    try:
        for sql in (f"DROP TABLE {table}", create, *indexes):
            connection.execute(sql)
        places = ", ".join("?" * len(names))
        connection.executemany(f"INSERT INTO {table} ({', '.join(names)}) VALUES ({places})", rows)
        connection.execute("COMMIT")
    finally:
        if connection.in_transaction:
            connection.execute("ROLLBACK")
        connection.execute(f"PRAGMA foreign_keys = {foreign_keys}")
    return []


class World:
    def __init__(self):
        self.folder = tempfile.mkdtemp(dir=sys.argv[1])
        self.connections = {}
        self.history = []
        self.chances = itertools.count()

    def connect(self):
        path = os.path.join(self.folder, "db")
        connection = sqlite3.connect(path, timeout=0, isolation_level=None, cached_statements=0)
        for setting in ("synchronous=OFF", "journal_mode=WAL", "foreign_keys=ON"):
            connection.execute(f"PRAGMA {setting}").fetchall()
        # A value by chance is a name here. The judge learns its value when a client first reads it.
        for name, kind in (("hex", "random"), ("random", "random"), ("strftime", "time")):
            connection.create_function(name, -1, lambda *_, kind=kind: f"<{kind} {next(self.chances)}>")
        return connection

    def run(self, session, sql, args):
        """Without `sql` the session ends."""
        self.history.append((session, sql, args))
        if sql is None:
            if session in self.connections:
                self.connections.pop(session).close()
            return {}
        if session not in self.connections:
            self.connections[session] = self.connect()
        connection = self.connections[session]
        if "case_sensitive_like" in sql and connection.in_transaction:
            # This pragma needs a connection without active statements, and an R*Tree keeps one until a savepoint.
            connection.execute("SAVEPOINT like_pragma")
            connection.execute("RELEASE like_pragma")
        try:
            if sql.startswith("REBUILD "):
                answer = {"rows": rebuild(connection, *sql.split(" ", 3)[1:])}
            else:
                answer = {"rows": connection.execute(sql, args).fetchall()}
            counters = connection.execute("SELECT changes(), last_insert_rowid()").fetchall()
            answer["changes"], answer["lastId"] = counters[0]
        except sqlite3.Error as error:
            is_binding = str(error).startswith("Incorrect number of bindings")
            answer = {"error": "wrong parameters" if is_binding else str(error)}
            if not connection.in_transaction:
                # After a rollback, an R*Tree can leave the snapshot open until the next statement ends.
                connection.execute("SELECT count(*) FROM sqlite_schema").fetchall()
        return {**answer, "inTransaction": connection.in_transaction}

    def fork(self):
        """A world with the committed content, and without the sessions. Such a world cannot be copied."""
        other = World()
        other.chances = itertools.count(next(self.chances))
        source, target = self.connect(), other.connect()
        source.backup(target)
        source.close()
        other.connections["fork"] = target
        return other

    def remove(self):
        for connection in self.connections.values():
            connection.close()
        shutil.rmtree(self.folder)


worlds = {}


def answer(action, world, session=None, sql=None, args=(), original=None):
    if action == "run":
        return worlds[world].run(session, sql, args)
    if action == "remove":
        worlds.pop(world).remove()
        return {}
    if action == "fork":
        worlds[world] = worlds[original].fork()
        return {}
    worlds[world] = World()
    for step in worlds[original].history if original is not None else ():
        worlds[world].run(*step)
    return {}


for line in sys.stdin:
    print(json.dumps(answer(**json.loads(line))), flush=True)
