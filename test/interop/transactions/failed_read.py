"""Runs the manual's listener for SQLAlchemy: failed_read.py MANUAL ADDRESS"""

import pathlib
import re
import sys

import sqlalchemy

# The drivers' timers follow real time and cannot be turned off. The test detects a hang instead.
NEVER = 86400

manual, address = sys.argv[1:]
engine = sqlalchemy.create_engine(f"dqlite://{address}/app?timeout={NEVER}", pool_size=1)
exec(re.search(r"```python\n(@sqlalchemy.*?)```", pathlib.Path(manual).read_text(), re.S)[1])

with engine.begin() as connection:
    connection.exec_driver_sql("CREATE TABLE t (v)")
try:
    with engine.begin() as connection:
        connection.exec_driver_sql("INSERT INTO t VALUES ('failed')")
        connection.exec_driver_sql("SELECT count(*) FROM generate_series(1, 9e18)").all()
except sqlalchemy.exc.OperationalError as error:
    print(error.orig.sqlite_errorcode)
with engine.begin() as connection:
    connection.exec_driver_sql("INSERT INTO t VALUES ('next')")
    print(connection.exec_driver_sql("SELECT v FROM t").scalars().all())
