"""Runs CPython's tests of the sqlite3 module, and prints the results as JSON.

Each database that a test would create, in memory or on disk, becomes the next of the files 0.db, 1.db
and so on in the working directory.
"""

import itertools
import json
import os
import sqlite3
import unittest
from test.support.os_helper import TESTFN

real_connect = sqlite3.connect
numbers = itertools.count()


def next_file():
    path = os.path.abspath(f"{next(numbers)}.db")
    connection = real_connect(path)
    connection.execute("PRAGMA journal_mode=WAL")
    connection.close()
    return path


def connect(database, *args, **options):
    if database == ":memory:":
        database = next_file()
    elif database == TESTFN and not os.path.exists(TESTFN):
        os.symlink(next_file(), TESTFN)
    return real_connect(database, *args, **options)


sqlite3.connect = sqlite3.dbapi2.connect = connect
result = unittest.TextTestRunner().run(unittest.defaultTestLoader.loadTestsFromName("test.test_sqlite3"))
failed = [test.id() for test, _ in result.failures + result.errors]
print(json.dumps({"ran": result.testsRun, "failed": failed, "files": next(numbers)}))
