/*
 * A library for LD_PRELOAD that replaces the monotonic clock with the test clock.
 *
 * It takes effect only in programs that contain libuv, namely Node.js and C dqlite. They read the
 * clock again after every wait, so their timers follow it. Other runtimes pass clock readings
 * straight to the kernel as deadlines, and would wake up too early.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "clock.h"

/* No machine has been up for this many seconds, so a later deadline refers to the wall clock. */
#define WALL_CLOCK_SECONDS 1000000000

static int ask_kernel(clockid_t id, struct timespec *time) {
  return syscall(SYS_clock_gettime, id, time);
}

/* The constructors of other libraries may read the clock before `attach` has run. */
static int (*real_clock_gettime)(clockid_t, struct timespec *) = ask_kernel;
static const struct test_clock *shared;

__attribute__((constructor)) static void attach(void) {
  real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
  if (dlsym(RTLD_DEFAULT, "uv_hrtime") == NULL) {
    /* Clear the error, which the program could mistake for one of its own. */
    dlerror();
    return;
  }
  int file = open(CLOCK_FILE, O_RDONLY | O_CLOEXEC);
  if (file < 0) return;
  void *mapping = mmap(NULL, sizeof *shared, PROT_READ, MAP_SHARED, file, 0);
  close(file);
  if (mapping != MAP_FAILED) shared = mapping;
}

static int64_t real_time(void) {
  struct timespec time;
  real_clock_gettime(CLOCK_MONOTONIC, &time);
  return from_timespec(&time);
}

static int64_t test_now(void) {
  unsigned current;
  int64_t now;
  do {
    current = shared->current;
    now = test_time(&shared->segments[current], real_time());
  } while (current != shared->current);
  /* A slower segment that is published late starts in the past, but time must never go back. */
  static _Atomic int64_t latest;
  int64_t seen = latest;
  while (seen < now && !atomic_compare_exchange_weak(&latest, &seen, now)) {}
  return seen < now ? now : seen;
}

int clock_gettime(clockid_t id, struct timespec *time) {
  int is_monotonic = id == CLOCK_MONOTONIC || id == CLOCK_MONOTONIC_COARSE;
  if (shared == NULL || !is_monotonic) return real_clock_gettime(id, time);
  *time = to_timespec(test_now());
  return 0;
}

/* Translates a deadline for the kernel. Otherwise it would be in the past, and the caller would spin. */
static struct timespec real_deadline(const struct timespec *deadline) {
  if (shared == NULL || deadline->tv_sec >= WALL_CLOCK_SECONDS) return *deadline;
  int64_t remaining = from_timespec(deadline) - test_now();
  return to_timespec(real_time() + remaining);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
  static __typeof__(pthread_cond_timedwait) *_Atomic wait;
  /* On x86-64, glibc also has an older, incompatible function of this name. */
  if (wait == NULL) wait = dlvsym(RTLD_NEXT, __func__, "GLIBC_2.3.2") ?: dlsym(RTLD_NEXT, __func__);
  struct timespec real = real_deadline(deadline);
  return wait(condition, mutex, &real);
}

int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t id,
                           const struct timespec *deadline) {
  static __typeof__(pthread_cond_clockwait) *_Atomic wait;
  if (wait == NULL) wait = dlsym(RTLD_NEXT, __func__);
  struct timespec real = real_deadline(deadline);
  return wait(condition, mutex, id, &real);
}

/* libuv would wait again by itself, but would then count the first wait as time spent working. */
int epoll_pwait(int poller, struct epoll_event *events, int capacity, int timeout_ms, const sigset_t *mask) {
  static __typeof__(epoll_pwait) *_Atomic wait;
  if (wait == NULL) wait = dlsym(RTLD_NEXT, __func__);
  if (shared == NULL || timeout_ms <= 0) return wait(poller, events, capacity, timeout_ms, mask);
  int64_t deadline = test_now() + timeout_ms * MILLISECOND;
  for (;;) {
    int count = wait(poller, events, capacity, timeout_ms, mask);
    if (count != 0) return count;
    int64_t remaining = deadline - test_now();
    if (remaining <= 0) return 0;
    timeout_ms = (remaining + MILLISECOND - 1) / MILLISECOND;
  }
}
