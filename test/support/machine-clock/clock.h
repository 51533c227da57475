/*
 * The test clock, as a function of the kernel's monotonic clock. driver.c writes it to the file
 * CLOCK_FILE, and preload.c reads it from there. All times are in nanoseconds.
 */
#include <stdatomic.h>
#include <stdint.h>
#include <time.h>

#define MILLISECOND INT64_C(1000000)
#define SECOND (1000 * MILLISECOND)

/* The clock creeps instead of stopping, so that no measured duration is zero. */
#define STALLED_RATE 0.001

/* Segments are reused so rarely that a reader needs no lock. */
#define SEGMENTS 4096

/* A stretch of time during which the test clock runs at a constant rate. */
struct segment {
  int64_t real_start;
  int64_t test_start;
  /* If the driver has not published another segment after this long, the machine has stalled. */
  int64_t valid_for;
  double rate;
};

struct test_clock {
  _Atomic unsigned current;
  struct segment segments[SEGMENTS];
};

static inline int64_t test_time(const struct segment *segment, int64_t real) {
  int64_t elapsed = real - segment->real_start;
  int64_t stalled = elapsed > segment->valid_for ? elapsed - segment->valid_for : 0;
  return segment->test_start + (int64_t)((elapsed - stalled) * segment->rate + stalled * STALLED_RATE);
}

static inline int64_t from_timespec(const struct timespec *time) {
  return time->tv_sec * SECOND + time->tv_nsec;
}

static inline struct timespec to_timespec(int64_t time) {
  return (struct timespec){.tv_sec = time / SECOND, .tv_nsec = time % SECOND};
}
