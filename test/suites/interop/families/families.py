"""Does what families.mjs does, through SQLAlchemy. Usage: `families.py URL CLIENTS`."""

import json
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from sqlalchemy import ForeignKey, create_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, relationship


class Base(DeclarativeBase):
    pass


class Child(Base):
    __tablename__ = "child"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str]
    parent_id: Mapped[int] = mapped_column(ForeignKey("parent.id"))


class Parent(Base):
    __tablename__ = "parent"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str]
    children: Mapped[list[Child]] = relationship()


# The drivers' timers follow real time and cannot be turned off. The test detects a hang instead.
NEVER = 86400

count = int(sys.argv[2])
engine = create_engine(sys.argv[1], pool_size=count, connect_args={"timeout": NEVER})
all_have_written = threading.Barrier(count)
committing = threading.Lock()


def create(name):
    try:
        with Session(engine) as session:
            parent = Parent(name=name, children=[Child(name=name) for _ in range(3)])
            session.add(parent)
            session.flush()
            all_have_written.wait()
            seen = [name, parent.id, *(child.id for child in parent.children)]
            with committing:
                session.commit()
            return seen
    except Exception:
        all_have_written.abort()
        raise


with ThreadPoolExecutor(count) as pool:
    print(json.dumps(list(pool.map(create, [f"client {at}" for at in range(count)]))))
