"""Like shell.py, with two more statements: `OPEN query` and `FETCH count`, which loop over a query."""

import json
import os
import sqlite3
import sys

connection = sqlite3.connect(sys.argv[1], isolation_level=None, timeout=0)
cursor = connection.cursor()


def run(sql):
    verb, _, rest = sql.partition(" ")
    if verb == "OPEN":
        cursor.execute(rest)
        return []
    return cursor.fetchmany(int(rest)) if verb == "FETCH" else connection.execute(sql).fetchall()


print(os.getpid(), flush=True)
for line in sys.stdin:
    try:
        reply = {"rows": run(json.loads(line))}
    except sqlite3.Error as error:
        reply = {"code": error.sqlite_errorcode, "message": str(error)}
    print(json.dumps(reply), flush=True)
