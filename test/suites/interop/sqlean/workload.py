"""Runs scripts with sqlean, whose functions libSQL's server has. See originals/engines.ts."""

import json
import sys

import sqlean

sqlean.extensions.enable("crypto", "stats", "uuid")


def outcome(database, sql):
    try:
        return ["NULL" if row[0] is None else str(row[0]) for row in database.execute(sql)]
    except sqlean.Error as error:
        return {"error": str(error)}


def run(script):
    database = sqlean.connect(":memory:", isolation_level=None)
    return [outcome(database, sql) for sql in script]


json.dump([run(script) for script in json.load(sys.stdin)], sys.stdout)
