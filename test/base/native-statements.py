"""Asks the system's SQLite how it reads SQL texts: one JSON request on each line of stdin, one answer on each line of stdout."""
import ctypes as c
import json
import sys

sqlite = c.CDLL('libsqlite3.so.0')
sqlite.sqlite3_bind_parameter_name.restype = c.c_char_p
sqlite.sqlite3_errmsg.restype = c.c_char_p
database = c.c_void_p()
sqlite.sqlite3_open(b':memory:', c.byref(database))
sqlite.sqlite3_exec(database, b'CREATE TABLE t(end, updated_at, replace)', None, None, None)


def complete(text):
    """The position behind each semicolon at which sqlite3_complete sees an end."""
    ends, start = [], 0
    for at in range(len(text)):
        if text[at] == ord(';') and sqlite.sqlite3_complete(text[start:at + 1]):
            start = at + 1
            ends.append(start)
    return ends


def prepare(text):
    """Each statement as the compiler sees it."""
    buffer = c.create_string_buffer(text)
    statements, at = [], 0
    while at < len(text):
        statement, tail = c.c_void_p(), c.c_void_p()
        if sqlite.sqlite3_prepare_v2(database, c.byref(buffer, at), -1, c.byref(statement), c.byref(tail)):
            return sqlite.sqlite3_errmsg(database).decode()
        at = tail.value - c.addressof(buffer)
        if not statement:
            continue
        count = sqlite.sqlite3_bind_parameter_count(statement)
        names = [sqlite.sqlite3_bind_parameter_name(statement, i + 1) for i in range(count)]
        statements.append({
            'end': at,
            'onlyReads': bool(sqlite.sqlite3_stmt_readonly(statement)),
            'hasRows': sqlite.sqlite3_column_count(statement) > 0,
            'parameters': [name.decode() if name else None for name in names],
        })
        sqlite.sqlite3_finalize(statement)
    return statements


for line in sys.stdin:
    question, text = json.loads(line)
    print(json.dumps({'complete': complete, 'prepare': prepare}[question](text.encode())))
