"""Reads and increments a counter, and prints what it has seen. See exclusive.test.ts."""

import fcntl
import json
import os
import sqlite3
import sys
import time

role, directory = sys.argv[1:]
# One byte for each commit that has been acknowledged to any process.
acknowledged = os.open(f"{directory}/acknowledged", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
running = os.open(f"{directory}/running", os.O_CREAT | os.O_WRONLY)
name = f"{role} {os.getpid()} {time.time_ns()}"


def say(**event):
    print(json.dumps({"name": name, **event}), flush=True)


def is_alone():
    try:
        fcntl.flock(running, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    except BlockingIOError:
        return False


def read(db, begin=None):
    # A transaction must see the commits that were acknowledged before it began. A process that is
    # suspended in one rightly keeps its snapshot, and is refused when it commits.
    floor = os.fstat(acknowledged).st_size
    if begin is not None:
        db.execute(begin)
    [(value,)] = db.execute("SELECT coalesce(max(n), 0) FROM entries").fetchall()
    if value < floor:
        say(stale=f"{value} after {floor} commits")
    return value


def write(db):
    value = read(db, "BEGIN IMMEDIATE") + 1
    db.execute("INSERT INTO entries VALUES (?, ?)", (value, name))
    db.execute("COMMIT")
    os.write(acknowledged, b".")
    say(stored=value)


reader, writer = (sqlite3.connect("app.db", isolation_level=None) for _ in range(2))
if role == "holder":
    alone = is_alone()
    say(pid=os.getpid(), supervisor=os.getppid(), isAlone=alone, first=read(reader))
while True:
    try:
        if role == "holder":
            is_alone()
        write(writer)
        for _ in range(10 if role == "holder" else 30):
            read(reader)
            time.sleep(0.01)
    except sqlite3.Error as error:
        say(error=error.sqlite_errorcode)
        writer.rollback()
        time.sleep(0.05)
