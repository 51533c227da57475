// An ordinary loadable extension, whose functions try what the sandbox must contain.
#include <stdio.h>
#include <stdlib.h>

#include "sqlite3ext.h"
SQLITE_EXTENSION_INIT1

static void plusOne(sqlite3_context *context, int count, sqlite3_value **values) {
  sqlite3_result_int64(context, sqlite3_value_int64(values[0]) + 1);
}

static void canOpen(sqlite3_context *context, int count, sqlite3_value **values) {
  sqlite3_result_int(context, fopen((const char *)sqlite3_value_text(values[0]), "r") != NULL);
}

static void crash(sqlite3_context *context, int count, sqlite3_value **values) {
  int how = sqlite3_value_int(values[0]);
  if (how == 1) *(volatile int *)0xfffffff0 = 1;
  if (how == 2) abort();
  if (how == 3) exit(0);
}

int sqlite3_sandbox_init(sqlite3 *db, char **error, const sqlite3_api_routines *api) {
  SQLITE_EXTENSION_INIT2(api);
  sqlite3_create_function(db, "plus_one", 1, SQLITE_UTF8, 0, plusOne, 0, 0);
  sqlite3_create_function(db, "can_open", 1, SQLITE_UTF8, 0, canOpen, 0, 0);
  return sqlite3_create_function(db, "crash", 1, SQLITE_UTF8, 0, crash, 0, 0);
}
