// Gives one process its own wall clock; chaos.py preloads it. The clock is the system's plus the
// offset in seconds in the file CLOCK_OFFSET_FILE, which may change at any time to simulate a clock
// jump. As with a real jump, waits for an absolute time take longer after a jump backward, and the
// monotonic clocks are unaffected. File timestamps keep the system's time.
//
// libfaketime 0.9.10 is unsuitable: it also shifts monotonic timers (timerfd_settime), and with
// them all of libdispatch's delayed work.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

enum { SECOND = 1000000000, SLICE = 20000000 };

static const volatile int64_t *offset;

__attribute__((constructor)) static void open_clock(void) {
  const char *path = getenv("CLOCK_OFFSET_FILE");
  int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
  if (file < 0) return;
  void *page = mmap(NULL, sizeof *offset, PROT_READ, MAP_SHARED, file, 0);
  close(file);
  if (page != MAP_FAILED) offset = page;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  static int (*machine)(clockid_t, struct timespec *);
  if (!machine) machine = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
  int failed = machine(clock, time);
  if (!failed && offset && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
    time->tv_sec += *offset;
  return failed;
}

int gettimeofday(struct timeval *restrict time, void *restrict zone) {
  (void)zone;
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  *time = (struct timeval){.tv_sec = now.tv_sec, .tv_usec = now.tv_nsec / 1000};
  return 0;
}

time_t time(time_t *place) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME_COARSE, &now);
  if (place) *place = now.tv_sec;
  return now.tv_sec;
}

// Sets `look` to the monotonic time at which to check the wall clock again. Returns false once
// `until` has passed.
static int next_look(const struct timespec *until, struct timespec *look) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  clock_gettime(CLOCK_MONOTONIC, look);
  int64_t seconds = until->tv_sec - now.tv_sec, left = until->tv_nsec - now.tv_nsec;
  if (seconds > 1) left = SLICE;
  else left += seconds * SECOND;
  if (seconds < -1 || left <= 0) return 0;
  look->tv_nsec += left < SLICE ? left : SLICE;
  if (look->tv_nsec >= SECOND) look->tv_sec += 1, look->tv_nsec -= SECOND;
  return 1;
}

int sem_timedwait(sem_t *restrict semaphore, const struct timespec *restrict until) {
  for (;;) {
    struct timespec look;
    int last = !next_look(until, &look);
    if (!sem_clockwait(semaphore, CLOCK_MONOTONIC, &look)) return 0;
    if (last || errno != ETIMEDOUT) return -1;
  }
}

// Each check of the clock is a spurious wakeup, which POSIX allows for condition variables.
int pthread_cond_timedwait(
    pthread_cond_t *restrict condition, pthread_mutex_t *restrict mutex,
    const struct timespec *restrict until) {
  struct timespec look;
  // A small deadline means that the condition variable uses the monotonic clock.
  if (until->tv_sec < SECOND) return pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, until);
  int last = !next_look(until, &look);
  int error = pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, &look);
  return error == ETIMEDOUT && !last ? 0 : error;
}
