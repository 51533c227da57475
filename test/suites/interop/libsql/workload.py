"""Like ../http/workload.mjs, for Python's clients of libSQL: workload.py CLIENT URL TOKEN"""

import asyncio
import contextlib
import json
import select
import sys

name, url, token = sys.argv[1:]
SET_UP = ["CREATE TABLE notes (text)", "CREATE TABLE load (value)"]


def tell(line):
    print(json.dumps(line), flush=True)


def values():
    """Numbers, until the input ends."""
    value = 0
    while not select.select([sys.stdin], [], [], 0.02)[0]:
        yield value
        value += 1


def with_libsql():
    import libsql

    def connect():
        return libsql.connect(url, auth_token=token)

    database = connect()
    for sql in SET_UP:
        database.execute(sql)
    for text, end in [("kept", database.commit), ("undone", database.rollback)]:
        database.execute("INSERT INTO notes VALUES (?)", (text,))
        end()
    # The driver closes its stream after a SAVEPOINT or a failed COMMIT. What follows must not commit by itself.
    database.execute("CREATE TABLE nodes (id INTEGER PRIMARY KEY, up REFERENCES nodes DEFERRABLE INITIALLY DEFERRED)")
    for statements in [["SAVEPOINT a"], ["BEGIN", "INSERT INTO nodes VALUES (1, 2)", "COMMIT"]]:
        with contextlib.suppress(ValueError):
            for sql in statements:
                database.execute(sql)
        database.execute("INSERT INTO notes VALUES ('undone')")
        database.rollback()
    tell({"texts": [text for (text,) in database.execute("SELECT text FROM notes").fetchall()]})
    for value in values():
        try:
            database.execute("INSERT INTO load VALUES (?)", (value,))
            database.commit()
            tell({"value": value})
        except ValueError as error:
            tell({"value": value, "error": str(error)})
            database = connect()


async def with_libsql_client():
    import libsql_client

    async with libsql_client.create_client(url, auth_token=token) as database:
        await database.batch(SET_UP)
        await database.execute("INSERT INTO notes VALUES (:text)", {"text": "kept"})
        # This client has interactive transactions only over WebSockets.
        if url.startswith("ws"):
            transaction = database.transaction()
            await transaction.execute("INSERT INTO notes VALUES (?)", ["undone"])
            await transaction.rollback()
        tell({"texts": [row[0] for row in await database.execute("SELECT text FROM notes")]})
        for value in values():
            try:
                await database.execute("INSERT INTO load VALUES (?)", [value])
                tell({"value": value})
            except Exception as error:
                tell({"value": value, "error": str(error)})


def with_idle_pool():
    import sqlalchemy

    engine = sqlalchemy.create_engine(url.replace("http:", "sqlite+libsql:"), pool_pre_ping=True)

    def query():
        with engine.connect() as connection:
            tell(connection.execute(sqlalchemy.text("SELECT 7")).scalar())

    query()
    # The pool stays idle until the test closes our input.
    sys.stdin.read()
    query()
    query()


if name == "libsql":
    with_libsql()
elif name == "libsql-client":
    asyncio.run(with_libsql_client())
else:
    with_idle_pool()
