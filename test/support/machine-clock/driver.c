/*
 * Advances the test clock according to how much work the machine can get done. The clock runs at
 * real speed on a healthy machine, slows down when the CPUs are slow or oversubscribed, and all but
 * stops while the machine or its disk is stalled.
 *
 * Usage: driver CPUS PROBE_FILE
 *
 * Prints a line once the clock is running. When its standard input is closed, it prints how many
 * milliseconds the clock has fallen behind, and exits.
 */
#include <err.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "clock.h"

#define TICK (20 * MILLISECOND)
#define LONGEST_TICK (100 * MILLISECOND)
#define DISK_PROBE_INTERVAL (100 * MILLISECOND)
#define SLOW_FSYNC (150 * MILLISECOND)

/* On the test clock, work takes at most about this many times as long as on an idle reference CPU. */
#define MAX_SLOWDOWN 5.0
/* The weight of the latest sample in the moving average of the slowdown. */
#define SMOOTHING 0.1
/* A dependent multiplication and addition take four cycles, so this describes a 2 GHz CPU. */
#define REFERENCE_NS_PER_STEP 2.0

/* When the disk probe's current write began, or 0 between writes. */
static _Atomic int64_t syncing_since;

static int64_t real_time(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return from_timespec(&time);
}

static double at_least_one(double factor) {
  return factor > 1 ? factor : 1;
}

/* Returns how much slower this CPU is than the reference. The best attempt is one that was not preempted. */
static double cpu_slowness(void) {
  const int attempts = 20, steps = 50000;
  int64_t best = INT64_MAX;
  for (int attempt = 0; attempt < attempts; attempt++) {
    int64_t start = real_time();
    uint64_t value = start;
    for (int step = 0; step < steps; step++) {
      value = value * value + 1;
      /* Keeps the compiler from removing the loop. */
      __asm__ volatile("" : "+r"(value));
    }
    int64_t took = real_time() - start;
    if (took < best) best = took;
  }
  return at_least_one(best / (steps * REFERENCE_NS_PER_STEP));
}

/* Returns the number of other threads that are running or waiting for a CPU. */
static int runnable_threads(int loadavg) {
  char text[128] = "";
  int count = 1;
  if (pread(loadavg, text, sizeof text - 1, 0) > 0) sscanf(text, "%*f %*f %*f %d", &count);
  return count - 1;
}

static void *probe_disk(void *path) {
  int file = open(path, O_WRONLY | O_CREAT, 0600);
  for (int works = file >= 0; works; poll(NULL, 0, DISK_PROBE_INTERVAL / MILLISECOND)) {
    syncing_since = real_time();
    works = pwrite(file, "x", 1, 0) == 1 && fsync(file) == 0;
    syncing_since = 0;
  }
  syncing_since = 0;
  warn("the test clock no longer watches the disk: %s", (char *)path);
  return NULL;
}

/* Grows quadratically, so that no fsync takes more than twice SLOW_FSYNC on the test clock. */
static double disk_slowdown(int64_t now) {
  int64_t since = syncing_since;
  double overdue = since == 0 ? 1 : at_least_one((double)(now - since) / SLOW_FSYNC);
  return overdue * overdue;
}

/* Starts a segment where the current one ends, and returns the test time at that point. */
static int64_t publish(struct test_clock *clock, int64_t now, double rate, int64_t valid_for) {
  unsigned next = (clock->current + 1) % SEGMENTS;
  int64_t start = test_time(&clock->segments[clock->current], now);
  clock->segments[next] = (struct segment){now, start, valid_for, rate};
  clock->current = next;
  return start;
}

static struct test_clock *create_clock(int64_t now) {
  int file = open(CLOCK_FILE, O_RDWR | O_CREAT | O_EXCL, 0644);
  if (file < 0 || ftruncate(file, sizeof(struct test_clock)) != 0) err(1, "%s", CLOCK_FILE);
  struct test_clock *clock = mmap(NULL, sizeof *clock, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (clock == MAP_FAILED) err(1, "%s", CLOCK_FILE);
  clock->segments[0] = (struct segment){now, now, LONGEST_TICK, 1};
  return clock;
}

int main(int count, char **arguments) {
  if (count != 3) errx(2, "usage: driver CPUS PROBE_FILE");
  double cpus = atof(arguments[1]), slowness = cpu_slowness(), slowdown = slowness;
  int loadavg = open("/proc/loadavg", O_RDONLY);
  pthread_t probe;
  syncing_since = real_time();
  if (pthread_create(&probe, NULL, probe_disk, arguments[2]) != 0) errx(1, "cannot start a thread");
  int64_t previous = real_time();
  struct test_clock *clock = create_clock(previous);
  dprintf(STDOUT_FILENO, "running\n");

  struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
  while (poll(&input, 1, TICK / MILLISECOND) <= 0) {
    double contention = at_least_one(runnable_threads(loadavg) / cpus);
    int64_t now = real_time();
    /* A CPU quota or a busy hypervisor does not show in the run queue, but it makes ticks late. */
    double lateness = (double)(now - previous < LONGEST_TICK ? now - previous : LONGEST_TICK) / TICK;
    previous = now;
    slowdown += SMOOTHING * (slowness * contention * lateness - slowdown);
    publish(clock, now, 1 / (at_least_one(slowdown / MAX_SLOWDOWN) * disk_slowdown(now)), LONGEST_TICK);
  }

  /* Leave the clock running for any process that outlives the test run. */
  int64_t now = real_time(), behind = now - publish(clock, now, 1, INT64_MAX);
  unlink(CLOCK_FILE);
  printf("%lld\n", (long long)(behind / MILLISECOND));
  return 0;
}
