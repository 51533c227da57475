/* A program that uses SQLite, or with HOST, loads a module that does. See preload.test.ts. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <string.h>

#if defined(HOST) && !defined(FOREIGN)

int main(int count, char **words) {
  int scope = !strcmp(words[1], "deep") ? RTLD_DEEPBIND : !strcmp(words[1], "global") ? RTLD_GLOBAL : 0;
  void *module = dlopen(words[2], RTLD_NOW | scope);
  if (!module) return puts(dlerror()), 1;
  return ((int (*)(void))dlsym(module, "use_sqlite"))();
}

#else

typedef int Callback(void *, int, char **, char **);
int sqlite3_config(int, ...), sqlite3_open(const char *, void **), sqlite3_close(void *);
int sqlite3_exec(void *, const char *, Callback *, void *, char **), sqlite3_shutdown(void);
const char *sqlite3_libversion(void);

/* A foreign function interface looks up each function by name. */
#ifdef FOREIGN
#define CALL(name) ((__typeof__(name) *)dlsym(dlopen("libsqlite3.so.0", RTLD_NOW), #name))
#else
#define CALL(name) name
#endif

static int print(void *unused, int count, char **values, char **names) {
  printf(" %s", values[0]);
  return 0;
}

int use_sqlite(void) {
  enum { SQLITE_CONFIG_MULTITHREAD = 2 };
  Dl_info library;
  dladdr(CALL(sqlite3_libversion)(), &library);
  int configured = CALL(sqlite3_config)(SQLITE_CONFIG_MULTITHREAD);
  printf("%s library, config %d,", strstr(library.dli_fname, "/own/") ? "own" : "system", configured);
  for (int round = 0; round < 2; round++) {
    void *connection;
    CALL(sqlite3_open)("app.db", &connection);
    CALL(sqlite3_exec)(connection, "SELECT v FROM t", print, NULL, NULL);
    CALL(sqlite3_close)(connection);
    if (configured == 0) CALL(sqlite3_shutdown)();
  }
  puts("");
  return 0;
}

int main(void) { return use_sqlite(); }

#endif
