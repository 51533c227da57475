// A loadable extension with the habits of real ones: it keeps state for its connection, draws random
// bytes, runs queries, ignores their errors, and replaces what is already there.
#include <stdlib.h>

#include "sqlite3ext.h"
SQLITE_EXTENSION_INIT1

// kept(N) stores a number, and kept() returns it.
static void kept(sqlite3_context *call, int count, sqlite3_value **values) {
  sqlite3_int64 *number = sqlite3_user_data(call);
  if (count > 0) *number = sqlite3_value_int64(values[0]);
  sqlite3_result_int64(call, *number);
}

static void newId(sqlite3_context *call, int count, sqlite3_value **values) {
  sqlite3_int64 id;
  sqlite3_randomness(sizeof id, &id);
  sqlite3_result_int64(call, id);
}

// Runs a statement, and returns the first value of its last row, or -1 if it has none or fails.
static void careless(sqlite3_context *call, int count, sqlite3_value **values) {
  sqlite3_stmt *inner = 0;
  sqlite3_int64 result = -1;
  const char *sql = (const char *)sqlite3_value_text(values[0]);
  sqlite3_prepare_v2(sqlite3_context_db_handle(call), sql, -1, &inner, 0);
  while (inner && sqlite3_step(inner) == SQLITE_ROW) result = sqlite3_column_int64(inner, 0);
  sqlite3_finalize(inner);
  sqlite3_result_int64(call, result);
}

// fail(0) never returns, and fail(1) traps.
static void fail(sqlite3_context *call, int count, sqlite3_value **values) {
  if (sqlite3_value_int(values[0])) __builtin_trap();
  for (volatile int turns = 0;; turns++);
}

static int readNumber(void *number, int count, char **texts, char **names) {
  *(sqlite3_int64 *)number = atoi(texts[0]);
  return 0;
}

static void answer(sqlite3_context *call, int count, sqlite3_value **values) {
  sqlite3_result_int(call, 42);
}

static void defineAnswer(sqlite3_context *call, int count, sqlite3_value **values) {
  const char *name = (const char *)sqlite3_value_text(values[0]);
  sqlite3_create_function(sqlite3_context_db_handle(call), name, 0, SQLITE_UTF8, 0, answer, 0, 0);
}

static int byLength(void *unused, int leftBytes, const void *left, int rightBytes, const void *right) {
  return leftBytes - rightBytes;
}

int sqlite3_extension_init(sqlite3 *db, char **error, const sqlite3_api_routines *api) {
  SQLITE_EXTENSION_INIT2(api);
#ifdef CREATES_TABLE
  return sqlite3_exec(db, "CREATE TABLE settings (name, value)", 0, 0, 0);
#endif
  sqlite3_int64 *number = sqlite3_malloc(sizeof *number);
  *number = 0;
  sqlite3_exec(db, "SELECT n FROM initial", readNumber, number, 0);
  sqlite3_create_function(db, "fail", 1, SQLITE_UTF8, 0, fail, 0, 0);
  sqlite3_create_function_v2(db, "kept", -1, SQLITE_UTF8, number, kept, 0, 0, sqlite3_free);
  sqlite3_create_function(db, "new_id", 0, SQLITE_UTF8, 0, newId, 0, 0);
  sqlite3_create_function(db, "careless", 1, SQLITE_UTF8, 0, careless, 0, 0);
  sqlite3_create_function(db, "define_answer", 1, SQLITE_UTF8, 0, defineAnswer, 0, 0);
  sqlite3_create_function(db, "regexp", 2, SQLITE_UTF8, 0, answer, 0, 0);
  sqlite3_create_function(db, "unicode", 1, SQLITE_UTF8, 0, answer, 0, 0);
  return sqlite3_create_collation(db, "RTRIM", SQLITE_UTF8, 0, byLength);
}
