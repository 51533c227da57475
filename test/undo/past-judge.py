"""Compares dumps with native SQLite. Reads a JSON list of histories (see past-histories.ts), each with the
`file` after its undo. Prints how each file differs from the history without the mistake, as pairs of the
found and the wanted value.
"""

import json
import sqlite3
import sys

TABLES = ["totals", "posts", "users", "orders", "badges", "replies", "strays"]
SEARCHES = ["red", "green OR dog", "title: fox", "body: owl", "run", "ru*", "blue NOT red", "note"]


def rows(db, sql, *values):
    try:
        return sorted(db.execute(sql, values).fetchall(), key=repr)
    except sqlite3.Error as error:
        return str(error)


def observed(db, key):
    found = {table: rows(db, f"SELECT * FROM {table}") for table in TABLES}
    found["schema"] = rows(db, "SELECT name, sql FROM sqlite_schema")
    found["foreign_key_check"] = rows(db, "PRAGMA foreign_key_check")
    for search in SEARCHES:
        found[search] = rows(db, f"SELECT {key} FROM search WHERE search MATCH ?", search)
        found[f"rank of {search}"] = rows(db, f"SELECT {key}, rank FROM search WHERE search MATCH ?", search)
    db.execute("CREATE VIRTUAL TABLE temp.terms USING fts5vocab (main, search, instance)")
    document = "doc" if key == "rowid" else f"(SELECT {key} FROM search WHERE rowid = doc)"
    found["terms"] = rows(db, f"SELECT term, {document}, col, offset FROM terms")
    found["text of the index"] = rows(db, f"SELECT {key}, * FROM search")
    found["totals of the index"] = rows(db, "SELECT rtrim(hex(block), '0') FROM search_data WHERE id = 1")
    return found


def after(steps, key):
    db = sqlite3.connect(":memory:", isolation_level=None)
    for step in steps:
        try:
            db.executescript(step)
        except sqlite3.Error:
            db.rollback()
    return observed(db, key)


def verdict(case):
    key = case.get("key", "rowid")
    found = observed(sqlite3.connect(case["file"], isolation_level=None), key)
    wanted = after(case["earlier"] + case["later"], key)
    return {name: [found[name], value] for name, value in wanted.items() if found[name] != value}


print(json.dumps([verdict(case) for case in json.load(sys.stdin)]))
