"""Uses the Python clients as applications do, and prints a report in JSON: workload.py ADDRESS DATABASE [CERTIFICATES]"""

import asyncio
import datetime
import itertools
import json
import ssl
import sys

import dqlitedbapi
from dqliteclient import ClusterClient, OperationalError, connect, create_pool
from sqlalchemy import DateTime, ForeignKey, LargeBinary, String, create_engine, func, select
from sqlalchemy.exc import IntegrityError
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, relationship

SERIES = "WITH RECURSIVE s(x) AS (SELECT 1 UNION ALL SELECT x+1 FROM s LIMIT 20000) SELECT x, 'row ' || x FROM s"
SLOW = "WITH RECURSIVE s(x) AS (SELECT 1 UNION ALL SELECT x+1 FROM s LIMIT ?) SELECT count(*) FROM s"
# The drivers' timers follow real time and cannot be turned off. The test detects a hang instead.
NEVER = 86400


async def dial_with_tls(address):
    directory = sys.argv[3]
    context = ssl.create_default_context(cafile=f"{directory}/ca.crt")
    context.load_cert_chain(f"{directory}/tls.crt", f"{directory}/tls.key")
    host, _, port = address.rpartition(":")
    return await asyncio.open_connection(host, port, ssl=context, server_hostname="dqlited")


OPTIONS = {"timeout": NEVER, "dial_func": dial_with_tls if len(sys.argv) > 3 else None}


def told(error, address):
    """The server's text, without the address that the client adds."""
    return str(error).removesuffix(f" to {address}")


async def with_client(address, database):
    """dqlite-client, the asynchronous client that the other packages use."""
    report = {}
    connection = await connect(address, database=database, **OPTIONS)
    await connection.execute("CREATE TABLE kinds (low INTEGER, high INTEGER, r REAL, t TEXT, b BLOB, empty BLOB, n TEXT, yes BOOLEAN, no BOOLEAN)")
    values = [-(2**63), 2**63 - 1, 1.5, "hé\nllo", b"\x00\x01\xff", b"", None, True, False]
    report["insert"] = await connection.execute("INSERT INTO kinds VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", values)
    [row] = await connection.fetchall("SELECT * FROM kinds")
    report["types"] = [str(row[0]), str(row[1]), row[2], row[3], row[4].hex(), len(row[5]), row[6], bool(row[7]), bool(row[8])]

    rows = await connection.fetchall(SERIES)
    report["manyRows"] = [len(rows), sum(x for x, _ in rows), rows[-1][1]]

    await connection.execute("CREATE TABLE numbers (n INTEGER PRIMARY KEY)")
    async with connection.transaction():
        for n in range(10):
            await connection.execute("INSERT INTO numbers VALUES (?)", [n])
    try:
        async with connection.transaction():
            await connection.execute("DELETE FROM numbers")
            raise ValueError("give up")
    except ValueError:
        pass
    report["transactions"] = await connection.fetchval("SELECT count(*) FROM numbers")

    report["errors"] = []
    for statement in ["INSERT INTO numbers VALUES (1)", "INSERT INTO absent VALUES (1)", "nonsense"]:
        try:
            await connection.execute(statement)
        except OperationalError as error:
            report["errors"].append(f"{error.code} {told(error, address)}")

    try:
        # An endless query would block a C server forever, so the query grows until it outlasts the deadline.
        for doublings in itertools.count():
            await asyncio.wait_for(connection.fetchval(SLOW, [1000000 << doublings]), timeout=0.05)
    except TimeoutError:
        connection = await connect(address, database=database, **OPTIONS)
        report["canceled"] = await connection.fetchval("SELECT 1")
    await connection.close()
    return report


async def with_pool(address, database):
    """Eight tasks insert rows at the same time through a pool. After "database is locked" a task tries again."""
    pool = await create_pool([address], database=database, max_size=8, **OPTIONS)
    async with pool.acquire() as connection:
        await connection.execute("CREATE TABLE written (writer INTEGER, n INTEGER)")

    async def write(writer):
        for n in range(10):
            while True:
                try:
                    async with pool.acquire() as connection:
                        await connection.execute("INSERT INTO written VALUES (?, ?)", [writer, n])
                    break
                except OperationalError as error:
                    if error.code != 5:
                        raise
                    await asyncio.sleep(0.001)

    await asyncio.gather(*(write(writer) for writer in range(8)))
    async with pool.acquire() as connection:
        rows = await connection.fetchval("SELECT count(DISTINCT writer * 100 + n) FROM written")
    await pool.close()
    return rows


async def with_cluster(address, database):
    """The requests about the cluster."""
    cluster = ClusterClient.from_addresses([address], **OPTIONS)
    await cluster.set_weight(42, address=address)
    files = await cluster.dump(database)
    return {
        "leader": await cluster.find_leader() == address,
        "nodes": [str(node.role) for node in await cluster.cluster_info()],
        "weight": (await cluster.describe(address=address)).weight,
        "files": sorted(files),
        "image": files[database][:15].decode(),
    }


def with_dbapi(address, database):
    """dqlite-dbapi, the synchronous client (PEP 249)."""
    connection = dqlitedbapi.connect(address, database=database, **OPTIONS)
    cursor = connection.cursor()
    cursor.execute("CREATE TABLE events (id INTEGER PRIMARY KEY, at DATETIME, day DATE, unix DATETIME)")
    at = datetime.datetime(2026, 2, 3, 4, 5, 6, 789000)
    cursor.execute("INSERT INTO events VALUES (?, ?, ?, ?)", [7, at, datetime.date(2026, 2, 3), 1700000000])
    rowid = cursor.lastrowid
    cursor.execute("SELECT * FROM events")
    row = cursor.fetchone()
    names = [column[0] for column in cursor.description]
    cursor.executemany("INSERT INTO events (id) VALUES (?)", [[i] for i in range(10, 20)])
    cursor.execute("SELECT count(*) FROM events")
    [total] = cursor.fetchone()
    try:
        cursor.execute("INSERT INTO events (id) VALUES (7)")
        failure = "none"
    except dqlitedbapi.IntegrityError as error:
        failure = f"{error.sqlite_errorcode} {told(error, address)}"
    cursor.execute("INSERT INTO events (id, at) VALUES (20, '')")
    cursor.execute("SELECT at, day FROM events WHERE id = 20")
    empty_dates = [repr(value) for value in cursor.fetchone()]
    connection.close()
    return empty_dates, {
        "rowid": rowid,
        "names": names,
        "types": [row[0], row[1] == at, str(row[2]), str(row[3])],
        "total": total,
        "failure": failure,
    }


class Base(DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "author"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(String(50), unique=True)
    active: Mapped[bool] = mapped_column(default=True)
    born: Mapped[datetime.datetime | None] = mapped_column(DateTime)
    picture: Mapped[bytes | None] = mapped_column(LargeBinary)
    books: Mapped[list["Book"]] = relationship(back_populates="author", cascade="all, delete-orphan")


class Book(Base):
    __tablename__ = "book"
    id: Mapped[int] = mapped_column(primary_key=True)
    title: Mapped[str]
    author_id: Mapped[int] = mapped_column(ForeignKey("author.id"))
    author: Mapped[Author] = relationship(back_populates="books")


def with_sqlalchemy(address, database):
    """sqlalchemy-dqlite, with two related classes."""
    engine = create_engine(f"dqlite://{address}/{database}", connect_args=OPTIONS)
    Base.metadata.create_all(engine)
    born = datetime.datetime(1900, 1, 2, 3, 4, 5)
    with Session(engine) as session:
        session.add(Author(name="A", born=born, picture=b"\x00\x01", books=[Book(title=f"t{i}") for i in range(30)]))
        session.add(Author(name="B", active=False))
        session.commit()
    with Session(engine) as session:
        session.add(Author(name="A"))
        try:
            session.commit()
            failure = "none"
        except IntegrityError:
            session.rollback()
            failure = "IntegrityError"
    with Session(engine) as session:
        author = session.scalars(select(Author).where(Author.name == "A")).one()
        result = {
            "books": len(author.books),
            "types": [author.active, author.born == born, author.picture.hex()],
            "other": session.scalars(select(Author.active).where(Author.name == "B")).one(),
            "joined": session.scalar(select(func.count()).select_from(Book).join(Author)),
            "failure": failure,
        }
        session.delete(author)
        session.commit()
        result["afterDelete"] = session.scalar(select(func.count()).select_from(Book))
    engine.dispose()
    return result


async def with_booleans(address, database):
    connection = await connect(address, database=database, **OPTIONS)
    await connection.execute("CREATE TABLE flags (b BOOLEAN)")
    await connection.execute("INSERT INTO flags VALUES (NULL), (0)")
    rows = await connection.fetchall("SELECT b FROM flags")
    await connection.close()
    return [repr(b) for [b] in rows]


def main():
    address, database = sys.argv[1:3]
    empty_dates, dbapi = with_dbapi(address, database + "-dbapi")
    print(json.dumps({
        "client": asyncio.run(with_client(address, database)),
        "writers": asyncio.run(with_pool(address, database)),
        "cluster": asyncio.run(with_cluster(address, database)),
        "booleans": asyncio.run(with_booleans(address, database)),
        "emptyDates": empty_dates,
        "dbapi": dbapi,
        "sqlalchemy": with_sqlalchemy(address, database + "-orm"),
    }))


main()
