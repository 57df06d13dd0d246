// For `accept4`.
#define _GNU_SOURCE
#include "COpenFiles.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/// Enough for 20,000 workers. Where the system allows a billion files, programs that close all
/// possible ones before they begin would take minutes, and they inherit the limit.
static const rlim_t files_max = 1 << 16;

/// False in a program that uses comd as a library, whose own listeners must not be limited.
static atomic_bool limits_connections;

void co_raise_open_files(void) {
  limits_connections = true;
  struct rlimit limit;
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= files_max) return;
  limit.rlim_cur = limit.rlim_max < files_max ? limit.rlim_max : files_max;
  setrlimit(RLIMIT_NOFILE, &limit);
}

int co_connections_end(void) {
  struct rlimit limit;
  rlim_t files = getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : 1024;
  return (int)((files < files_max ? files : files_max) / 4 * 3);
}

int accept4(int listener, struct sockaddr *restrict address, socklen_t *restrict length,
            int flags) {
  int connection = (int)syscall(SYS_accept4, listener, address, length, flags);
  if (!limits_connections) return connection;
  if (connection >= 0 && connection < co_connections_end()) return connection;
  if (connection >= 0) {
    // Reset the connection, so that the kernel keeps no state for it.
    setsockopt(connection, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1},
               sizeof(struct linger));
    close(connection);
  } else if (errno == EMFILE || errno == ENFILE) {
    // The connection stays in the queue, and the caller asks again at once: do not let it spin.
    nanosleep(&(struct timespec){.tv_nsec = 10 * 1000 * 1000}, NULL);
  } else {
    return connection;
  }
  // Report that nobody connected: callers treat other errors as fatal for the listener.
  errno = EAGAIN;
  return -1;
}

int accept(int listener, struct sockaddr *restrict address, socklen_t *restrict length) {
  return accept4(listener, address, length, 0);
}
