"""Runs the SQL on each line of stdin, and prints its rows or its error. See application.ts."""

import json
import os
import sys

driver, path = sys.argv[1:]
if driver == "apsw":
    import apsw

    loader = apsw.Connection(":memory:")
    loader.enable_load_extension(True)
    loader.load_extension(os.environ["DQLITED_EXTENSION"])
    connection, failure, code_field = apsw.Connection(path), apsw.Error, "extendedresult"
else:
    import sqlite3

    connection = sqlite3.connect(path, isolation_level=None, timeout=0)
    failure, code_field = sqlite3.Error, "sqlite_errorcode"

print(os.getpid(), flush=True)
for line in sys.stdin:
    try:
        reply = {"rows": connection.execute(json.loads(line)).fetchall()}
    except failure as error:
        reply = {"code": getattr(error, code_field), "message": str(error)}
    print(json.dumps(reply), flush=True)
