"""The application of own-sqlite.ts.

Each line on stdin names a workload and a number of seconds. The reply is its operations per second.
"""

import random
import sqlite3
import sys
import time

ROWS = 10_000
KEYS = [(key,) for key in random.Random(1).sample(range(ROWS), 100)]


def create(path: str) -> sqlite3.Connection:
    db = sqlite3.connect(path, isolation_level=None)
    db.execute("PRAGMA journal_mode=WAL")
    db.execute("BEGIN")
    db.execute("CREATE TABLE items (id INTEGER PRIMARY KEY, text)")
    db.execute("CREATE TABLE log (id INTEGER PRIMARY KEY, text)")
    db.executemany("INSERT INTO items VALUES (?, hex(randomblob(50)))", zip(range(ROWS)))
    db.execute("COMMIT")
    return db


def read(db: sqlite3.Connection) -> None:
    db.execute("BEGIN")
    for key in KEYS:
        db.execute("SELECT text FROM items WHERE id = ?", key).fetchall()
    db.execute("COMMIT")


def point(db: sqlite3.Connection) -> None:
    for key in KEYS:
        db.execute("SELECT text FROM items WHERE id = ?", key).fetchall()


def insert(db: sqlite3.Connection) -> None:
    db.execute("INSERT INTO log (text) VALUES (?)", ("x" * 100,))


databases = {name: create(f"{name}.db") for name in ("local", "mapped")}
for line in sys.stdin:
    workload, name, seconds = line.split()
    operation = {"read": read, "point": point, "insert": insert}[workload]
    count, start = 0, time.perf_counter()
    while (elapsed := time.perf_counter() - start) < float(seconds):
        operation(databases[name])
        count += 1
    print(count / elapsed, flush=True)
