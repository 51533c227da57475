"""Judges undos with native SQLite. Reads a case per line as JSON, and prints a verdict for each.

A case has the steps of a history (see histories.ts). If a server has run it, it also has the counts that
`dqlited history` reported, whether the undo succeeded, and the dumps after the undo and after the next
command. Otherwise this program asks for the scripts, and runs them itself.

The verdict follows from native SQLite alone, and the commands must match it:

  independent  The later steps have the same effects without the mistake. The undo must give the
               history without it.
  refused      A later step wrote to what the mistake had changed, or a constraint would fail. The undo
               must change nothing.
  merged       The later steps would have had other effects, but left no such trace. For example, a WHERE
               clause missed a deleted row. The archive holds no statements, so no undo can know this.
               It must keep the effects that they did have, which `merged` works out.
"""

import json
import os
import sqlite3
import struct
import sys

KEYS = {"pairs": "k, n", "users": "id", "tags": "k, n"}
CONSTRAINED = ["parent", "child", "tree", "pairs", "named", "users", "tags"]
TABLES = ["audit", *CONSTRAINED, "loose", "docs", "notes"]
# The tables whose hidden rowids are no part of their rows' identity.
RENUMBERED = ["users", "tags"]
# Each child table, with the position of its foreign key and its parent table.
PARENTS = [("child", 1, "parent"), ("pairs", 2, "parent"), ("tree", 1, "tree"), ("tags", 2, "users")]


class State(dict):
    """Maps each table to its rows by key, and "schema" to its objects. `rowids` is not compared."""

    # The rows that the last step inserted.
    inserted = frozenset()


class Text(bytes):
    pass


def opened(path=":memory:"):
    db = sqlite3.connect(path, isolation_level=None)
    db.text_factory = Text
    return db


def exact(value):
    return (type(value), struct.pack(">d", value) if isinstance(value, float) else value)


def columns_of(db, table):
    return [name.decode() for (name,) in db.execute("SELECT name FROM pragma_table_xinfo(?) WHERE hidden = 0", (table,))]


def state(db):
    found = State(schema={name: (sql,) for name, sql in db.execute("SELECT name, sql FROM sqlite_schema WHERE sql NOT NULL")})
    found.rowids = {}
    for table in TABLES:
        key = KEYS.get(table, "rowid")
        width = key.count(",") + 1
        columns = columns_of(db, table)
        rows = db.execute(f"SELECT {key}, {', '.join(columns)} FROM {table}") if columns else []
        found[table] = {row[:width]: tuple(map(exact, row[width:])) for row in rows}
        if columns and table in RENUMBERED:
            found.rowids |= {(table, row[1:]): row[0] for row in db.execute(f"SELECT rowid, {key} FROM {table}")}
    return found


def effect(before, after):
    """Lists the rows that were inserted or deleted, and the values that were updated."""
    changes = {}
    for table in before:
        for key in before[table].keys() | after[table].keys():
            old, new = before[table].get(key), after[table].get(key)
            if old and new and table == "named" and old[0] != new[0]:
                changes[table, key] = (old, new, "replaced")
            elif old and new and old != new:
                changes[table, key] = [(a, b) if a != b else None for a, b in zip(old, new)]
            elif old != new:
                changes[table, key] = (old, new)
    return changes


def without_ids(found):
    return {**found, "audit": {at: (what,) for at, what in enumerate(sorted(row[1][1] for row in found["audit"].values()))}}


def succeeds(db, step):
    try:
        db.executescript(step)
        return True
    except sqlite3.Error:
        db.rollback()
        return False


def watch(db):
    """Returns the set in which the steps collect `inserted`, which only a server records."""
    inserted = set()
    db.create_function("inserted", -1, lambda table, *key: inserted.add((table, tuple(one.encode() if isinstance(one, str) else one for one in key))))
    for table in [*CONSTRAINED, "loose", "docs"]:
        key = ", ".join(f"new.{name}" for name in KEYS.get(table, "rowid").split(", "))
        note = f"SELECT inserted('{table}', {key})"
        db.execute(f"CREATE TEMP TRIGGER {table}_added AFTER INSERT ON {table} BEGIN {note}; END")
        moved = "old.n <> new.n" if table == "pairs" else "old.rowid <> new.rowid"
        db.execute(f"CREATE TEMP TRIGGER {table}_moved AFTER UPDATE ON {table} WHEN {moved} BEGIN {note}; END")
    return inserted


def run(db, steps, before, images, inserted):
    """Returns the effect of each step, apart from the ids of `audit`, and the states around the commits."""
    effects, states = [], [before]
    for step in steps:
        inserted.clear()
        if not succeeds(db, step):
            effects.append(None)
            continue
        after = state(db)
        audited = sorted(row[1][1] for key, row in after["audit"].items() if key not in before["audit"])
        effects.append((effect({**before, "audit": {}}, {**after, "audit": {}}), audited))
        after.is_vacuum = step == "VACUUM"
        after.inserted = set(inserted)
        states.append(after)
        images.append(db.serialize())
        before = after
    return effects, states


def changes_of(before, after):
    """Like `effect`, but a new rowid replaces a row too, as does a delete followed by an insert."""
    changes = effect(before, after)
    for table, key in after.inserted:
        if key in before[table] and key in after[table]:
            changes[table, key] = (before[table][key], after[table][key], "replaced")
    for table, key in before.rowids.keys() & after.rowids.keys():
        if before.rowids[table, key] != after.rowids[table, key]:
            changes[table, key] = (before[table][key], after[table][key], "replaced")
    return changes


def followed(changes, before, after, states):
    """Follows the changed rows through the later commits. Returns whether one of those conflicts, and the
    first three arguments with the current rowids. A deleted row that has lost its rowid has a negative one."""
    has_conflict, deleted, reused = False, set(), set()
    adopted = {}
    for old, new in zip(states, states[1:]):
        if new.is_vacuum and old["loose"] != new["loose"]:
            rowids = dict(zip(old["loose"], new["loose"]))
            has_conflict |= any((key in rowids) != (key in after[table]) for table, key in changes if table == "loose")
            moved = lambda key: rowids.get(key, (-key[0],))
            changes = {(table, moved(key) if table == "loose" else key): one for (table, key), one in changes.items()}
            before, after = ({**one, "loose": {moved(key): row for key, row in one["loose"].items()}} for one in (before, after))
            continue
        has_conflict |= any((table, key) in changes and key in after[table] for table, key in new.inserted)
        for (table, key), change in changes_of(old, new).items():
            left, was, now = (found[table].get(key) for found in (after, old, new))
            is_update = isinstance(change, list)
            if was and not is_update:
                deleted.add((table, key))
            if now and not is_update and (table, key) in deleted:
                reused.add((table, key))
            for child, at, parent in PARENTS:
                if child == table and (not is_update or change[at]):
                    adopted[table, key] = now and (parent, (now[at][1],))
            if (table, key) in changes and left and now:
                written = changes[table, key] if isinstance(changes[table, key], list) else left
                has_conflict |= not isinstance(change, list) or any(a and b for a, b in zip(written, change))
    for change in map(changes.get, adopted.values()):
        has_conflict |= bool(change) and change[-1] == "replaced" and change[0] != change[1]
    for child, at, parent in PARENTS:
        for key, row in before[child].items():
            is_restored = isinstance(changes.get((child, key)), tuple) or row[at] != after[child][key][at]
            has_conflict |= is_restored and (parent, (row[at][1],)) in reused
    return has_conflict, changes, before, after


def has_twin(changes, before, states):
    """Returns whether a deleted row that has lost its rowid equals one that is newer than the VACUUM."""
    since = next((states[at:] for at, one in enumerate(states) if at > 0 and one.is_vacuum), [])
    inserted = [key for old, new in zip(since, since[1:]) for key in new["loose"].keys() - old["loose"].keys()]
    values = lambda row: [struct.unpack(">d", value)[0] if kind is float else (kind, value) if kind is Text else value for kind, value in row]
    newer = [values(row) for key, row in states[-1]["loose"].items() if inserted and key >= min(inserted)]
    return any(values(before[table][key]) in newer for table, key in changes if table == "loose" and key[0] < 0 and key in before[table])


def with_lost_rowids(found, wanted, live):
    """Gives the rows that the undo has appended the negative rowids that they have in `wanted`."""
    lost = [key for key in wanted["loose"] if key[0] < 0]
    rows = {}
    for key, row in found["loose"].items():
        match = key not in live["loose"] and next((one for one in lost if wanted["loose"][one] == row and one not in rows), None)
        rows[match or key] = row
    found["loose"] = rows


def merged(changes, before, after, live):
    """Returns `live` with the changes reversed, and whether any of them conflicts."""
    result = {table: dict(rows) for table, rows in live.items()}
    has_conflict = False
    for (table, key), change in changes.items():
        old, new, now = (found[table].get(key) for found in (before, after, live))
        if old and new and now and change[-1] != "replaced":
            fits = all(b == c for a, b, c in zip(old, new, now) if a != b) and (table != "named" or new[0] == now[0])
            old = tuple(a if a != b else c for a, b, c in zip(old, new, now))
        else:
            fits = new == now
        has_conflict |= not fits
        if old is None:
            result[table].pop(key, None)
        else:
            result[table][key] = old
    return result, has_conflict


def is_valid(found):
    """Loads the rows into a new database without triggers, to see whether they meet the constraints."""
    db = opened()
    for prefix in ("CREATE TABLE", "CREATE UNIQUE"):
        for name, (sql,) in found["schema"].items():
            if sql.startswith(prefix.encode()) and not name.startswith(b"sqlite_"):
                db.execute(sql.decode())
    try:
        for table in CONSTRAINED:
            for row in found[table].values():
                values = [struct.unpack(">d", value)[0] if kind is float else value for kind, value in row]
                places = ["CAST(? AS TEXT)" if kind is Text else "?" for kind, _ in row]
                db.execute(f"INSERT OR ABORT INTO {table} VALUES ({', '.join(places)})", values)
        return not db.execute("PRAGMA foreign_key_check").fetchall()
    except sqlite3.IntegrityError:
        return False


def checked(db):
    assert db.execute("PRAGMA integrity_check").fetchall() == [(b"ok",)], "integrity_check"
    for index, content in (("search", "docs"), ("notes", "notes")):
        if columns_of(db, content):
            db.execute(f"INSERT INTO {index} ({index}, rank) VALUES ('integrity-check', 1)")
    return state(db)


def same(found, wanted, what):
    assert found == wanted, f"{what}: {str(effect(wanted, found))[:1500]}"


def renumbered(changes, before, live, undone):
    """Checks that only restored rows have a new rowid, and only if theirs is in use. Returns whether any has."""
    restored = {row for row, change in changes.items() if isinstance(change, tuple)}
    kept = {row: rowid for row, rowid in live.rowids.items() if row not in restored}
    assert kept.items() <= undone.rowids.items(), "a live row lost its rowid"
    taken = {(table, rowid) for (table, _), rowid in kept.items()}
    moved = [row for row in restored & before.rowids.keys() if undone.rowids[row] != before.rowids[row]]
    assert all((row[0], before.rowids[row]) in taken for row in moved), "a free rowid was not restored"
    return bool(moved)


def ask(question):
    print(json.dumps(question), flush=True)
    return json.loads(sys.stdin.readline())


def undo(db, images, count, skips=False):
    """Runs the script that reverses the first commits between these images. Returns the answer and the outcome."""
    for at, image in enumerate(images):
        with open(os.path.join(sys.argv[1], str(at)), "wb") as file:
            file.write(image)
    answer = ask({"skips": skips, "imageCount": len(images), "mistakeCount": count})
    try:
        db.executescript(answer["script"])
        return answer, answer["script"] != ""
    except sqlite3.IntegrityError:
        db.rollback()
        return answer, False


def outcomes(case, db, images, count):
    """Returns the counts, whether the undo succeeded, and the states after it and after the next one."""
    if "files" in case:
        return case["counts"], case["isUndone"], *(checked(opened(path)) for path in case["files"])
    live = db.serialize()
    answer, is_undone = undo(db, images, count)
    if is_undone:
        # The command marks its commit like this.
        db.execute(f"PRAGMA schema_version = {db.execute('PRAGMA schema_version').fetchone()[0] + 1024}")
    undone = db.serialize()
    first = checked(db)
    undo(db, [live, undone], 1) if is_undone else undo(db, images, count, skips=True)
    return answer["counts"], is_undone, first, checked(db)


def verdict(case):
    db, other = opened(), opened()
    db.execute("PRAGMA foreign_keys = ON")
    other.execute("PRAGMA foreign_keys = ON")
    assert [succeeds(db, step) for step in case["earlier"]][0], "the setup failed"
    db.backup(other)
    before, images = state(db), [db.serialize()]
    watched = watch(db) if "files" in case else set()
    _, states = run(db, case["mistake"], before, images, watched)
    after, count = states[-1], len(states) - 1
    changes = changes_of(before, after)
    for old, new in zip(states, states[1:]):
        for (table, key), change in changes_of(old, new).items():
            if isinstance(change, tuple) and isinstance(changes.get((table, key)), list):
                changes[table, key] = (before[table][key], after[table][key], "replaced")
    shown = changes
    # A row that the mistake has put back unchanged needs no reversal.
    changes = {row: one for row, one in shown.items() if one[-1] != "replaced" or one[0] != one[1] or before.rowids.get(row) != after.rowids.get(row)}
    if not changes:
        assert not case.get("isUndone"), "there was nothing to undo"
        return ["empty"]
    is_vacuumed = "VACUUM" in case["later"]
    effects, states = run(db, case["later"], after, images, watched)
    other_effects, (*_, without) = run(other, case["later"], before, [], set())
    live = states[-1]
    is_independent = effects == other_effects
    # A new key or a new rowid replaces the row, so a later write to any of its columns depends on it.
    replaced = [row for row, change in changes.items() if change[-1] == "replaced"]
    is_independent &= all(live[table].get(key) == after[table][key] for table, key in replaced)
    # VACUUM renumbers the rows of a table that has no key.
    is_independent &= not is_vacuumed or before["loose"] == after["loose"]
    listed, is_undone, first, second = outcomes(case, db, images, count)
    if len(case["mistake"]) == 1:
        counts = {}
        for (table, key), change in shown.items():
            ops = ["inserted"] if key not in before[table] else ["deleted"] if key not in after[table] else ["updated"]
            for op in ["inserted", "deleted"] if change[-1] == "replaced" else ops if table != "schema" else []:
                counts.setdefault(table, {"inserted": 0, "updated": 0, "deleted": 0})[op] += 1
        assert counts == {table: one for table, one in listed.items() if any(one.values())}, f"history: {counts}"
    original = before
    is_rewritten, changes, before, after = followed(changes, before, after, states)
    is_rewritten |= has_twin(changes, before, states)
    wanted, has_conflict = merged(changes, before, after, live)
    for found in (first, second):
        with_lost_rowids(found, wanted, live)
    if is_rewritten or has_conflict or not is_valid(wanted):
        assert is_rewritten or not is_independent, "the model refuses an independent commit"
        assert not is_undone, "the undo was not refused"
        same(first, live, "after the refusal")
        assert is_valid(second) or not is_valid(live), "--skip-conflicts violated a constraint"
        for table, key in effect(live, second):
            old, new, now, got = (found[table].get(key) for found in (before, after, live, second))
            is_intact = now == new or (old and new and now and all(b == c for a, b, c in zip(old, new, now) if a != b))
            assert (table, key) in changes and is_intact and got == wanted[table].get(key), f"--skip-conflicts overwrote {table} {key}"
        return ["refused"]
    assert is_undone, "the undo was refused"
    same(first, wanted, "after the undo")
    same(second, live, "after undoing the undo")
    assert second.rowids == live.rowids, "undoing the undo changed rowids"
    notes = ["renumbered"] if renumbered(changes, original, live, first) else []
    if not is_independent:
        return ["merged", *notes]
    same(without_ids(first), without_ids(without), "against the history without the commit")
    return ["independent", *notes]


while line := sys.stdin.readline():
    try:
        result = verdict(json.loads(line))
    except (AssertionError, sqlite3.Error) as error:
        result = [f"wrong: {error}"]
    print(json.dumps(result), flush=True)
