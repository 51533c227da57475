"""A program that must not run twice. It prints each write before and after its commit."""

import fcntl
import os
import sqlite3
import sys
import time

running = os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY)
try:
    fcntl.flock(running, fcntl.LOCK_EX | fcntl.LOCK_NB)
except BlockingIOError:
    print("twice", flush=True)

db = sqlite3.connect("leased.db", isolation_level=None)
while True:
    now = time.time_ns()
    ref = f"leased-{now}"
    print("begin", ref, now // 1_000_000, flush=True)
    try:
        db.execute("INSERT INTO notes VALUES (?)", (ref,))
        print("stored", flush=True)
    except sqlite3.OperationalError as error:
        print(error, file=sys.stderr)
    time.sleep(0.5)
