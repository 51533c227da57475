"""Native SQLite with sqlite-vec and the definitions of application.mjs. Answers each line of JSON with one line."""

import json
import sqlite3
import sys

connections = {}


def connect(path):
    db = sqlite3.connect(path, isolation_level=None, cached_statements=0)
    db.enable_load_extension(True)
    db.load_extension(sys.argv[1])
    db.create_function("slug", 1, lambda text: text.lower().replace(" ", "-"), deterministic=True)
    db.create_function("lower", 1, str.lower, deterministic=True)
    db.create_collation("by_length", lambda left, right: len(left) - len(right) or (left > right) - (left < right))
    db.execute("PRAGMA synchronous = OFF")
    return db


def answer(path, sql):
    if path not in connections:
        connections[path] = connect(path)
    if sql.startswith(".load "):
        connections[path].load_extension(sql.removeprefix(".load "))
        return {"rows": []}
    try:
        return {"rows": connections[path].execute(sql).fetchall()}
    except sqlite3.Error as error:
        return {"error": str(error)}


for line in sys.stdin:
    print(json.dumps(answer(**json.loads(line))), flush=True)
