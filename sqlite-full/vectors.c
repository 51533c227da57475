// sqlite-vec, adapted to a server that stops statements at arbitrary points as a matter of routine,
// to move them to a thread or to wait for a page. Each method of vec0 therefore runs in a scope
// that closes the handles that the method leaves open, and that reports the stop as what it is.
#include "sqlite3.h"

// More than a method of vec0 holds at once.
#define MAX_HANDLES 64

typedef struct Scope {
  struct Scope *outer;
  // The first error that does not depend on the data, such as an interrupt.
  int stop;
  int count;
  struct {
    void *pointer;
    int isBlob;
  } handles[MAX_HANDLES];
} Scope;

static Scope *current;

static int noted(int code) {
  int base = code & 0xff;
  int isStop = base == SQLITE_INTERRUPT || base == SQLITE_NOMEM || base == SQLITE_IOERR ||
               base == SQLITE_FULL || base == SQLITE_TOOBIG || base == SQLITE_BUSY;
  if (isStop && current && current->stop == SQLITE_OK) current->stop = code;
  return code;
}

static void opened(void *pointer, int isBlob) {
  if (!pointer || !current || current->count == MAX_HANDLES) return;
  current->handles[current->count].pointer = pointer;
  current->handles[current->count++].isBlob = isBlob;
}

static void *forgotten(void *pointer) {
  for (int i = 0; current && i < current->count; i++) {
    if (current->handles[i].pointer != pointer) continue;
    current->handles[i] = current->handles[--current->count];
    break;
  }
  return pointer;
}

static int openBlob(sqlite3 *db, const char *schema, const char *table, const char *column,
                    sqlite3_int64 row, int flags, sqlite3_blob **blob) {
  int code = sqlite3_blob_open(db, schema, table, column, row, flags, blob);
  opened(*blob, 1);
  return noted(code);
}

static int prepare(sqlite3 *db, const char *sql, int length, sqlite3_stmt **statement,
                   const char **tail) {
  int code = sqlite3_prepare_v2(db, sql, length, statement, tail);
  opened(*statement, 0);
  return noted(code);
}

#define sqlite3_blob_open openBlob
#define sqlite3_prepare_v2 prepare
#define sqlite3_blob_close(blob) noted(sqlite3_blob_close(forgotten(blob)))
#define sqlite3_finalize(statement) sqlite3_finalize(forgotten(statement))
#define sqlite3_blob_read(...) noted(sqlite3_blob_read(__VA_ARGS__))
#define sqlite3_blob_write(...) noted(sqlite3_blob_write(__VA_ARGS__))
#define sqlite3_blob_reopen(...) noted(sqlite3_blob_reopen(__VA_ARGS__))
#define sqlite3_step(statement) noted(sqlite3_step(statement))

#include "sqlite-vec.c"

static void enter(Scope *scope) {
  scope->outer = current;
  scope->stop = SQLITE_OK;
  scope->count = 0;
  current = scope;
}

// Ends the current scope, and returns the result of its method.
static int leave(int code, sqlite3_vtab *table, sqlite3_vtab_cursor *cursor) {
  vec0_vtab *owner = (vec0_vtab *)table;
  if (owner) {
    forgotten(owner->stmtLatestChunk);
    forgotten(owner->stmtRowidsInsertRowid);
    forgotten(owner->stmtRowidsInsertId);
    forgotten(owner->stmtRowidsUpdatePosition);
    forgotten(owner->stmtRowidsGetChunkPosition);
  }
  struct vec0_query_fullscan_data *scan = cursor ? ((vec0_cursor *)cursor)->fullscan_data : 0;
  if (scan) forgotten(scan->rowids_stmt);
  while (current->count > 0) {
    void *pointer = current->handles[0].pointer;
    if (current->handles[0].isBlob) sqlite3_blob_close(pointer);
    else sqlite3_finalize(pointer);
  }
  int stop = current->stop;
  current = current->outer;
  return stop == SQLITE_OK ? code : stop;
}

static int scopedCreate(sqlite3 *db, void *data, int count, const char *const *words,
                        sqlite3_vtab **table, char **error) {
  Scope scope;
  enter(&scope);
  int code = vec0Create(db, data, count, words, table, error);
  // SQLite frees the table only if this method has succeeded.
  int result = leave(code, 0, 0);
  if (code == SQLITE_OK && result != SQLITE_OK) vec0Disconnect(*table);
  return result;
}

static int scopedFilter(sqlite3_vtab_cursor *cursor, int plan, const char *terms, int count,
                        sqlite3_value **values) {
  Scope scope;
  enter(&scope);
  return leave(vec0Filter(cursor, plan, terms, count, values), cursor->pVtab, cursor);
}

static int scopedNext(sqlite3_vtab_cursor *cursor) {
  Scope scope;
  enter(&scope);
  return leave(vec0Next(cursor), cursor->pVtab, cursor);
}

static int scopedColumn(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int column) {
  Scope scope;
  enter(&scope);
  int code = leave(vec0Column(cursor, context, column), cursor->pVtab, cursor);
  // An error in the context takes precedence over the method's result.
  if (scope.stop != SQLITE_OK) sqlite3_result_error_code(context, scope.stop);
  return code;
}

static int scopedUpdate(sqlite3_vtab *table, int count, sqlite3_value **values,
                        sqlite3_int64 *rowid) {
  Scope scope;
  enter(&scope);
  return leave(vec0Update(table, count, values, rowid), table, 0);
}

int dqlited_vectors_init(sqlite3 *db, char **error, const sqlite3_api_routines *api) {
  vec0Module.xCreate = scopedCreate;
  vec0Module.xFilter = scopedFilter;
  vec0Module.xNext = scopedNext;
  vec0Module.xColumn = scopedColumn;
  vec0Module.xUpdate = scopedUpdate;
  return sqlite3_vec_init(db, error, api);
}
