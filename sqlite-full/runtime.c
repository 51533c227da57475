// Gives this build the imports and exports of sqlite.org's build, so that one adapter
// (src/sql/engines/sqlite-wasm.ts) runs both. EXTENSIONS lists the users' entry points.
#include <errno.h>
#include <stdint.h>
#include <time.h>

#include "sqlite3.h"

#define EXPORT(name) __attribute__((export_name(#name))) name
#define IMPORT(name) __attribute__((import_name(#name))) name

typedef int EntryPoint(sqlite3 *, char **, const sqlite3_api_routines *);

EntryPoint sqlite3_vec_init;
#define EXTENSION(name, file) EntryPoint name;
EXTENSIONS
#undef EXTENSION

static const struct {
  EntryPoint *run;
  const char *file;
} extensions[] = {
#define EXTENSION(name, file) {name, file},
    {sqlite3_vec_init, "sqlite-vec"}, EXTENSIONS};

int EXPORT(dqlited_user_extensions)(void) { return sizeof extensions / sizeof *extensions - 1; }

// Runs the entry points on a connection. Returns 0, or an allocated message.
char *EXPORT(dqlited_add_extensions)(sqlite3 *db) {
  for (int i = 0; i <= dqlited_user_extensions(); i++) {
    char *error = 0;
    int code = extensions[i].run(db, &error, 0);
    if (code == SQLITE_OK || code == SQLITE_OK_LOAD_PERMANENTLY) continue;
    const char *last = sqlite3_errcode(db) == SQLITE_OK ? sqlite3_errstr(code) : sqlite3_errmsg(db);
    const char *reason = error ? error : last;
    char *message = sqlite3_mprintf("the entry point of %s failed: %s", extensions[i].file, reason);
    sqlite3_free(error);
    if (!message) __builtin_trap();
    return message;
  }
  return 0;
}

static void (*beforeDraw)(int length);

void EXPORT(dqlited_before_draw)(void (*callback)(int)) { beforeDraw = callback; }

// Users' files are compiled to call this in place of sqlite3_randomness(), so that a replayed
// statement draws the same bytes.
void dqlited_randomness(int length, void *target) {
  if (beforeDraw) beforeDraw(length);
  sqlite3_randomness(length, target);
}

static void (*onEntry)(const char *file);
static const char *entered;

// From now on, reports each change of the user's file whose code runs. See entries.h.
void EXPORT(dqlited_watch_entries)(void (*callback)(const char *)) { onEntry = callback, entered = 0; }

void dqlited_enter(const char *file) {
  if (file != entered && onEntry) onEntry(entered = file);
}

int sqlite3_os_init(void) {
  // SQLite needs a VFS to initialize. The server replaces this one before it opens a database.
  static sqlite3_vfs placeholder = {.iVersion = 1, .szOsFile = 8, .mxPathname = 512, .zName = ""};
  return sqlite3_vfs_register(&placeholder, 1);
}

int sqlite3_os_end(void) { return SQLITE_OK; }

// JavaScript cannot call variadic functions.
int EXPORT(sqlite3__wasm_config_i)(int option, int value) { return sqlite3_config(option, value); }

int EXPORT(sqlite3__wasm_config_ii)(int option, int first, int second) {
  return sqlite3_config(option, first, second);
}

int EXPORT(sqlite3__wasm_db_config_ip)(sqlite3 *db, int option, int value, int *result) {
  return sqlite3_db_config(db, option, value, result);
}

int EXPORT(sqlite3__wasm_vtab_config)(sqlite3 *db, int option, int value) {
  return sqlite3_vtab_config(db, option, value);
}

// The stack guard reads and moves the stack pointer, which only assembly can name.
__asm__(".globaltype __stack_pointer, i32");

uintptr_t EXPORT(emscripten_stack_get_current)(void) {
  uintptr_t pointer;
  __asm__ volatile("global.get __stack_pointer\n local.set %0" : "=r"(pointer));
  return pointer;
}

void EXPORT(_emscripten_stack_restore)(uintptr_t pointer) {
  __asm__ volatile("local.get %0\n global.set __stack_pointer" : : "r"(pointer));
}

uintptr_t EXPORT(_emscripten_stack_alloc)(uintptr_t sizeBytes) {
  uintptr_t pointer = (emscripten_stack_get_current() - sizeBytes) / 16 * 16;
  _emscripten_stack_restore(pointer);
  return pointer;
}

// The linker defines the end of the memory that the module needs before its first allocation.
extern char __heap_end;

uintptr_t EXPORT(dqlited_static_end)(void) { return (uintptr_t)&__heap_end; }

int IMPORT(emscripten_resize_heap)(uintptr_t neededBytes);

// The C library's own sbrk() grows the memory without asking the host, which enforces the limits.
void *sbrk(intptr_t moreBytes) {
  static uintptr_t end = (uintptr_t)&__heap_end;
  uintptr_t start = end, wanted = start + moreBytes;
  int fits = wanted <= __builtin_wasm_memory_size(0) * 65536;
  if (wanted < start || !(fits || emscripten_resize_heap(wanted))) {
    errno = ENOMEM;
    return (void *)-1;
  }
  end = wanted;
  return (void *)start;
}

void IMPORT(_localtime_js)(int64_t seconds, struct tm *target);

// The C library knows no time zones. SQLite is compiled to call this in place of localtime_r().
struct tm *dqlited_localtime(const time_t *seconds, struct tm *target) {
  _localtime_js(*seconds, target);
  return target;
}
