// Sends one HTTP request with libcurl, whose own functions take variable arguments, which Swift
// cannot pass.
#ifndef COMD_CCURL_H
#define COMD_CCURL_H

#include <stdbool.h>
#include <stddef.h>

// How a request ended.
typedef enum {
  COMD_HTTP_REPLY,
  // No connection could be made: the server may be down.
  COMD_HTTP_AWAY,
  // The server received the request but sent no complete reply.
  COMD_HTTP_CUT,
  // No complete reply arrived before the timeout.
  COMD_HTTP_LATE,
  // The reply has an unknown content encoding, or is corrupt.
  COMD_HTTP_UNREADABLE,
  // A permanent failure that retrying cannot fix, such as an unknown host or an untrusted
  // certificate.
  COMD_HTTP_WRONG,
} comd_http_end;

typedef struct {
  const char *url;
  // The whole header line; empty: none.
  const char *authorization;
  const void *body;
  size_t count;
  // CA certificates in PEM format; if absent, the system's trust store is used.
  const void *trusted;
  size_t trusted_count;
  // A longer reply is an error; so is one that is not complete after this many seconds.
  size_t bytes_max;
  long seconds_max;
  // For a GET: to any host.
  bool follows_redirections;
} comd_http_request;

typedef struct {
  long status;
  // The header `Retry-After`; empty if there is none.
  char retry_after[64];
  // The header `RateLimit`; empty if there is none.
  char rate_limit[128];
  // Where a redirection leads; empty if there is none.
  char location[2048];
  // `comd_http_free` frees it.
  char *data;
  size_t count;
  // Why there is no reply.
  char error[256];
} comd_http_reply;

// Sends JSON by POST and waits for the reply, in this thread. Redirections are not followed.
//
// `cancelled`: the request ends soon after `comd_http_cancel` was called with it; 0 before.
comd_http_end comd_http_post(
    const comd_http_request *request, const int *cancelled, comd_http_reply *reply);

// Receives a chunk of a reply with this status; returning false aborts the request.
typedef bool (*comd_http_sink)(void *context, long status, const void *bytes, size_t count);

// Sends a GET for the bytes from `offset` on, in this thread; the body and `bytes_max` are not
// used. After a redirection, the authorization header is not sent to other hosts. The
// request fails after `stall_seconds` below one kilobyte per second.
comd_http_end comd_http_get(
    const comd_http_request *request, size_t offset, long stall_seconds, comd_http_sink sink,
    void *context, comd_http_reply *reply);

// May be called in any thread.
void comd_http_cancel(int *cancelled);

void comd_http_free(comd_http_reply *reply);

#endif
