"""Lets a query time out in a transaction of SQLAlchemy: failed_read.py ADDRESS"""

import sys

import sqlalchemy

# The drivers' timers follow real time and cannot be turned off. The test detects a hang instead.
NEVER = 86400

address = sys.argv[1]
engine = sqlalchemy.create_engine(f"dqlite://{address}/app?timeout={NEVER}", pool_size=1)
other = sqlalchemy.create_engine(engine.url)

with engine.begin() as connection:
    connection.exec_driver_sql("CREATE TABLE t (v)")
try:
    with engine.begin() as connection:
        connection.exec_driver_sql("INSERT INTO t VALUES ('failed')")
        connection.exec_driver_sql("SELECT count(*) FROM generate_series(1, 9e18)").all()
except sqlalchemy.exc.OperationalError as error:
    print(error.orig)
with other.begin() as connection:
    connection.exec_driver_sql("INSERT INTO t VALUES ('other')")
with engine.begin() as connection:
    connection.exec_driver_sql("INSERT INTO t VALUES ('next')")
    print(connection.exec_driver_sql("SELECT v FROM t").scalars().all())
