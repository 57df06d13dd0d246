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
  // A permanent failure that retrying cannot fix, such as an unknown host.
  COMD_HTTP_WRONG,
  // The server's TLS certificate could not be verified.
  COMD_HTTP_UNTRUSTED,
} comd_http_end;

// Receives a chunk of a reply with this status; returning false aborts the request.
typedef bool (*comd_http_sink)(void *context, long status, const void *bytes, size_t count);

typedef struct {
  const char *url;
  // The whole header line; empty: none.
  const char *authorization;
  // CA certificates in PEM format; if absent, the system's trust store is used.
  const void *trusted;
  size_t trusted_count;
  // A reply that is not complete after this many seconds is an error; 0: no limit.
  long seconds_max;
  comd_http_sink sink;
  void *context;
} comd_http_request;

typedef struct {
  long status;
  // The header `Retry-After`; empty if there is none.
  char retry_after[64];
  // The header `RateLimit`; empty if there is none.
  char rate_limit[128];
  // Where a redirection leads; empty if there is none.
  char location[2048];
  // Why there is no reply.
  char error[256];
} comd_http_reply;

// Sends JSON by POST and waits for the reply, in this thread. Redirections are not followed.
//
// A reply of more than `bytes_max` is an error. At least once a second the sink gets an empty
// chunk, so that it can abort the request.
comd_http_end comd_http_post(
    const comd_http_request *request, const void *body, size_t count, size_t bytes_max,
    comd_http_reply *reply);

// Sends a GET for the bytes from `offset` on, in this thread. The request fails after
// `stall_seconds` below one kilobyte per second.
//
// `follows_redirections`: to any host; the authorization header is not sent to another one.
comd_http_end comd_http_get(
    const comd_http_request *request, size_t offset, long stall_seconds, bool follows_redirections,
    comd_http_reply *reply);

#endif
