// Gives this build the imports and exports of sqlite.org's build, so that one adapter
// (src/sql/engines/sqlite-wasm.ts) runs both. EXTENSIONS lists the extensions' entry points.
#include <errno.h>
#include <stdint.h>
#include <time.h>

#include "sqlite3.h"

#define EXPORT(name) __attribute__((export_name(#name))) name
#define IMPORT(name) __attribute__((import_name(#name))) name

#define EXTENSION(name) int name(sqlite3 *, char **, const sqlite3_api_routines *);
EXTENSIONS
#undef EXTENSION

int sqlite3_os_init(void) {
  // SQLite needs a VFS to initialize. The server replaces this one before it opens a database.
  static sqlite3_vfs placeholder = {.iVersion = 1, .szOsFile = 8, .mxPathname = 512, .zName = ""};
  int code = sqlite3_vfs_register(&placeholder, 1);
#define EXTENSION(name) \
  if (code == SQLITE_OK) code = sqlite3_auto_extension((void (*)(void))name);
  EXTENSIONS
  return code;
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
