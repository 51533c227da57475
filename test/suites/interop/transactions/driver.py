"""Calls a Python driver as the lines on stdin say: driver.py DRIVER ADDRESS DATABASE

See ../failed-transactions.test.ts for the commands.
"""

import signal
import sys

# The drivers' timers follow real time and cannot be turned off. The test detects a hang instead.
NEVER = 86400

name, address, database = sys.argv[1:]


class Dbapi:
    def __init__(self, connection):
        self.connection = connection
        self.commit = connection.commit
        self.rollback = connection.rollback

    def begin(self):
        self.write("BEGIN")

    def write(self, sql):
        self.connection.cursor().execute(sql)

    def read(self, sql):
        cursor = self.connection.cursor()
        cursor.execute(sql)
        cursor.fetchall()

    alone = write


class Alchemy:
    def __init__(self):
        import sqlalchemy

        url = f"dqlite://{address}/{database}?timeout={NEVER}"
        self.engine = sqlalchemy.create_engine(url, pool_size=1, connect_args={"busy_timeout": 0.02})

    def begin(self):
        self.connection = self.engine.connect()
        self.connection.begin()

    def write(self, sql):
        self.connection.exec_driver_sql(sql)

    def read(self, sql):
        self.connection.exec_driver_sql(sql).all()

    def commit(self):
        with self.connection:
            self.connection.commit()

    def rollback(self):
        with self.connection:
            self.connection.rollback()

    def alone(self, sql):
        with self.engine.begin() as connection:
            connection.exec_driver_sql(sql)


if name == "sqlalchemy":
    driver = Alchemy()
elif name == "dbapi":
    import dqlitedbapi

    # The driver retries a busy statement, COMMIT included, for this many seconds.
    driver = Dbapi(dqlitedbapi.connect(address, database=database, timeout=NEVER, busy_timeout=0.02))
else:
    import libsql

    driver = Dbapi(libsql.connect(f"http://{address}/{database}/", isolation_level=None))


def cancel(sql):
    """Interrupts a statement as Ctrl-C does."""
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    signal.setitimer(signal.ITIMER_REAL, 0.3)
    driver.write(sql)


driver.cancel = cancel

for line in sys.stdin:
    command, *text = line.strip().split(" ", 1)
    try:
        getattr(driver, command)(*text)
        print("ok", flush=True)
    except BaseException as error:
        print("error", repr(str(error)), flush=True)
