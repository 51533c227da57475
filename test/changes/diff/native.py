"""Runs transactions in native SQLite, in WAL mode as C dqlite does. Prints a JSON line for each: the pages in the WAL, and the content afterwards.

The input has `setup`, which runs before the file has a page, and `steps`. A step is a list of statements, of which any may fail, or {"import": statements}.
With a file as a second argument, only the content of that file is printed. With a third one, blobs count as their text in base64.
"""

import base64
import json
import os
import sqlite3
import struct
import sys
import zlib


def quoted(name):
    return '"' + name.replace('"', '""') + '"'


def shown(value):
    if value is None:
        return "null"
    if isinstance(value, int):
        return str(value)
    if isinstance(value, float):
        return "real " + struct.pack(">d", value).hex()
    if isinstance(value, bytes) and len(sys.argv) > 3:
        value = base64.b64encode(value).decode()
    kind, data = ("text", value.encode()) if isinstance(value, str) else ("blob", value)
    return f"{kind} {data.hex()}" if len(data) <= 16 else f"{kind} {len(data)} {zlib.crc32(data)}"


def content(db):
    schema = db.execute("SELECT type, name, sql FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*'").fetchall()
    tables = {}
    listed = "SELECT name, wr FROM pragma_table_list WHERE type IN ('table', 'shadow') AND (name NOT GLOB 'sqlite_*' OR name = 'sqlite_sequence')"
    for name, without_rowid in db.execute(listed).fetchall():
        columns = [row[0] for row in db.execute("SELECT name FROM pragma_table_xinfo(?) WHERE hidden <> 2", (name,))]
        rowid = "NULL" if without_rowid else "_rowid_"
        rows = db.execute(f"SELECT {rowid}, {', '.join(map(quoted, columns))} FROM {quoted(name)} NOT INDEXED")
        lines = sorted(", ".join(map(shown, row)) for row in rows)
        if lines:
            tables[name] = {"columns": columns, "rows": lines}
    return {"schema": sorted(" ".join(entry) for entry in schema), "tables": tables}


def run(db, statements):
    failed = 0
    for statement in statements:
        try:
            db.execute(statement).fetchall()
        except sqlite3.Error:
            failed += 1
    if db.in_transaction:
        db.execute("ROLLBACK")
    return failed


def committed_frames(path):
    with open(path + "-wal", "rb") as file:
        wal = file.read()
    pages, pending = {}, {}
    for at in range(32, len(wal), 24 + 4096):
        number, size = struct.unpack(">II", wal[at : at + 8])
        pending[number] = base64.b64encode(wal[at + 24 : at + 24 + 4096]).decode()
        if size != 0:
            pages.update(pending)
            pending = {}
    return pages


def main(folder):
    program = json.load(sys.stdin)
    path = os.path.join(folder, "native.db")
    db = sqlite3.connect(path, isolation_level=None)
    run(db, ["PRAGMA synchronous=OFF", *program["setup"], "PRAGMA journal_mode=WAL", "PRAGMA wal_autocheckpoint=0", "PRAGMA foreign_keys=ON"])
    for step in program["steps"]:
        failed = 0
        if isinstance(step, dict):
            other = sqlite3.connect(":memory:", isolation_level=None)
            run(other, step["import"])
            other.backup(db)
        else:
            failed = run(db, step)
        pages = committed_frames(path)
        db.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()
        count = db.execute("PRAGMA page_count").fetchone()[0]
        print(json.dumps({"pages": pages, "pageCount": count, "failed": failed, "content": content(db)}))


if len(sys.argv) > 2:
    print(json.dumps(content(sqlite3.connect(sys.argv[2]))))
else:
    main(sys.argv[1])
