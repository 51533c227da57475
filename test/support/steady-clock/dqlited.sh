#!/bin/sh
# Runs dqlited on the test's wall clock. See ../steady-clock.ts.
here=${0%/*}
exec node --require "$here/preload.cjs" "${TEST_PROGRAM:-$here/../../../bin/dqlited}" "$@"
