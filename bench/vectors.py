"""The native side of bench/vectors.ts: sqlite-vec on an SQLite file.

  make FILE ROWS DIMENSIONS   writes random vectors, and prints one more as hex
  search FILE HEX             for each line of input, prints the milliseconds and the rowids of one search
"""
import random
import struct
import sys
import time

import apsw
import sqlite_vec


def make(path, rows, dimensions):
    generator = random.Random(1)

    def vector():
        return struct.pack(f'<{dimensions}f', *(generator.random() - 0.5 for _ in range(dimensions)))

    connection = apsw.Connection(path)
    with connection:
        connection.execute(f'CREATE TABLE t (v F32_BLOB({dimensions}))')
        connection.executemany('INSERT INTO t VALUES (?)', ((vector(),) for _ in range(rows)))
    print(vector().hex())


def search(path, wanted):
    connection = apsw.Connection(':memory:')
    # In memory, as the pages of a server are.
    with connection.backup('main', apsw.Connection(path), 'main') as backup:
        backup.step()
    connection.enable_load_extension(True)
    connection.load_extension(sqlite_vec.loadable_path())
    for _ in sys.stdin:
        start = time.perf_counter()
        rows = list(connection.execute('SELECT rowid FROM t ORDER BY vec_distance_cosine(v, ?) LIMIT 10', (wanted,)))
        print((time.perf_counter() - start) * 1000, *(row[0] for row in rows), flush=True)


if sys.argv[1] == 'make':
    make(sys.argv[2], int(sys.argv[3]), int(sys.argv[4]))
else:
    search(sys.argv[2], bytes.fromhex(sys.argv[3]))
