#include "CCurl.h"

#include <curl/curl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <strings.h>
#include <time.h>

typedef struct {
  CURL *curl;
  const comd_http_request *request;
  // The rest is for a POST.
  comd_http_reply *reply;
  size_t count;
  size_t bytes_max;
  // When the reply's content began; 0 until then.
  time_t begun;
} exchange;

// A server has the whole answer when it starts sending, so the rest must follow within this many
// seconds. Leading whitespace, which some gateways send as a keep-alive, does not start the timer.
enum { REST_SECONDS_MAX = 10 };

static time_t now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + 1;
}

static size_t pass_on(char *bytes, size_t size, size_t number, void *context) {
  const exchange *its = context;
  long status = 0;
  curl_easy_getinfo(its->curl, CURLINFO_RESPONSE_CODE, &status);
  size_t count = size * number;
  return its->request->sink(its->request->context, status, bytes, count) ? count : 0;
}

static size_t take_body(char *bytes, size_t size, size_t number, void *context) {
  exchange *its = context;
  size_t count = size * number;
  if (count > its->bytes_max - its->count) {
    snprintf(
        its->reply->error, sizeof its->reply->error, "the reply is too large: more than %zu MiB",
        its->bytes_max >> 20);
    return 0;
  }
  for (size_t i = 0; i < count && its->begun == 0; i += 1)
    if ((unsigned char)bytes[i] > ' ') its->begun = now();
  its->count += count;
  return pass_on(bytes, size, number, context);
}

// Copies a header of the last response, if it has one.
static void copy_header(CURL *curl, const char *name, char *value, size_t room) {
  struct curl_header *header = NULL;
  if (curl_easy_header(curl, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK)
    snprintf(value, room, "%s", header->value);
}

// libcurl calls it at least once a second.
static int watch(void *context, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d) {
  (void)a, (void)b, (void)c, (void)d;
  const exchange *its = context;
  if (its->begun != 0 && now() - its->begun > REST_SECONDS_MAX) {
    snprintf(its->reply->error, sizeof its->reply->error, "timed out reading the reply");
    return 1;
  }
  return !its->request->sink(its->request->context, 0, "", 0);
}

static void begin(void) { curl_global_init(CURL_GLOBAL_DEFAULT); }

static comd_http_end end_of(CURL *curl, CURLcode code) {
  curl_off_t sent = 0;
  switch (code) {
    case CURLE_OK: return COMD_HTTP_REPLY;
    case CURLE_URL_MALFORMAT:
    case CURLE_UNSUPPORTED_PROTOCOL:
    case CURLE_COULDNT_RESOLVE_HOST:
    case CURLE_COULDNT_RESOLVE_PROXY:
    case CURLE_SSL_CONNECT_ERROR:
    case CURLE_SSL_CIPHER: return COMD_HTTP_WRONG;
    case CURLE_SSL_CERTPROBLEM:
    case CURLE_SSL_CACERT_BADFILE:
    case CURLE_SSL_ISSUER_ERROR:
    case CURLE_PEER_FAILED_VERIFICATION: return COMD_HTTP_UNTRUSTED;
    case CURLE_BAD_CONTENT_ENCODING: return COMD_HTTP_UNREADABLE;
    default:
      curl_easy_getinfo(curl, CURLINFO_PRETRANSFER_TIME_T, &sent);
      if (sent <= 0) return COMD_HTTP_AWAY;
      return code == CURLE_OPERATION_TIMEDOUT ? COMD_HTTP_LATE : COMD_HTTP_CUT;
  }
}

// The wheel's libcurl looks for CA certificates where Debian keeps them.
static void find_system_authorities(CURL *curl) {
  static const char *const bundles[] = {
      "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // Fedora, Red Hat
      "/etc/ssl/ca-bundle.pem",                             // SUSE
  };
  char *built_in = NULL;
  curl_easy_getinfo(curl, CURLINFO_CAINFO, &built_in);
  if (built_in == NULL || access(built_in, R_OK) == 0) return;
  for (size_t i = 0; i < sizeof bundles / sizeof bundles[0]; i++)
    if (access(bundles[i], R_OK) == 0) curl_easy_setopt(curl, CURLOPT_CAINFO, bundles[i]);
}

static void set_options(CURL *curl, const comd_http_request *request) {
  const char *url = request->url;
  curl_easy_setopt(curl, CURLOPT_URL, url);
  curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
  // Some gateways reject requests without a user agent.
  curl_easy_setopt(curl, CURLOPT_USERAGENT, "comd");
  // Clusters set http_proxy and may forget this machine in no_proxy.
  if (strncmp(url, "http://127.0.0.1:", 17) == 0 || strncmp(url, "http://localhost:", 17) == 0)
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
  find_system_authorities(curl);
  struct curl_blob trusted = {(void *)request->trusted, request->trusted_count, CURL_BLOB_NOCOPY};
  if (trusted.len > 0) curl_easy_setopt(curl, CURLOPT_CAINFO_BLOB, &trusted);
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, 30L);
  curl_easy_setopt(curl, CURLOPT_TIMEOUT, request->seconds_max);
  // Inference may take a long time. A dead server stops answering TCP keep-alive probes and is
  // detected after a few minutes.
  curl_easy_setopt(curl, CURLOPT_TCP_KEEPALIVE, 1L);
  curl_easy_setopt(curl, CURLOPT_TCP_KEEPIDLE, 30L);
  curl_easy_setopt(curl, CURLOPT_TCP_KEEPINTVL, 15L);
}

static CURL *new_handle(void) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, begin);
  return curl_easy_init();
}

// Frees the handle, which may be NULL.
static comd_http_end perform(CURL *curl, const comd_http_request *request, comd_http_reply *reply) {
  memset(reply, 0, sizeof *reply);
  struct curl_slist *headers = curl_slist_append(NULL, "Content-Type: application/json");
  // Otherwise a large request waits for `100 Continue` before its body is sent.
  headers = curl_slist_append(headers, "Expect:");
  if (request->authorization[0] != 0) headers = curl_slist_append(headers, request->authorization);
  if (curl == NULL || headers == NULL) {
    snprintf(reply->error, sizeof reply->error, "out of memory for a request");
    curl_slist_free_all(headers);
    curl_easy_cleanup(curl);
    return COMD_HTTP_AWAY;
  }
  char reason[CURL_ERROR_SIZE] = "";
  set_options(curl, request);
  curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
  curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, reason);
  CURLcode code = curl_easy_perform(curl);
  comd_http_end end = end_of(curl, code);
  const char *location = NULL;
  curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &reply->status);
  curl_easy_getinfo(curl, CURLINFO_REDIRECT_URL, &location);
  if (location != NULL) snprintf(reply->location, sizeof reply->location, "%s", location);
  copy_header(curl, "Retry-After", reply->retry_after, sizeof reply->retry_after);
  copy_header(curl, "RateLimit", reply->rate_limit, sizeof reply->rate_limit);
  if (code != CURLE_OK && reply->error[0] == 0) {
    snprintf(
        reply->error, sizeof reply->error, "%s",
        reason[0] != 0 ? reason : curl_easy_strerror(code));
  }
  curl_easy_cleanup(curl);
  curl_slist_free_all(headers);
  return end;
}

comd_http_end comd_http_post(
    const comd_http_request *request, const void *body, size_t count, size_t bytes_max,
    comd_http_reply *reply) {
  CURL *curl = new_handle();
  exchange its = {.curl = curl, .request = request, .reply = reply, .bytes_max = bytes_max};
  // Accept every encoding that libcurl supports. Some gateways always compress.
  curl_easy_setopt(curl, CURLOPT_ACCEPT_ENCODING, "");
  curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body);
  curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)count);
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, take_body);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &its);
  curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, watch);
  curl_easy_setopt(curl, CURLOPT_XFERINFODATA, &its);
  curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
  return perform(curl, request, reply);
}

// libcurl reads the body of a redirection that it follows, and does not pass it on.
static int limit_redirection(
    void *context, curl_off_t total, curl_off_t received, curl_off_t c, curl_off_t d) {
  (void)total, (void)c, (void)d;
  long status = 0;
  curl_easy_getinfo(context, CURLINFO_RESPONSE_CODE, &status);
  return status >= 300 && status < 400 && received > 1 << 20;
}

comd_http_end comd_http_get(
    const comd_http_request *request, size_t offset, long stall_seconds, bool follows_redirections,
    comd_http_reply *reply) {
  CURL *curl = new_handle();
  exchange its = {.curl = curl, .request = request};
  char range[32];
  snprintf(range, sizeof range, "%zu-", offset);
  if (offset > 0) curl_easy_setopt(curl, CURLOPT_RANGE, range);
  curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, (long)follows_redirections);
  curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, limit_redirection);
  curl_easy_setopt(curl, CURLOPT_XFERINFODATA, curl);
  curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
  curl_easy_setopt(curl, CURLOPT_MAXREDIRS, 5L);
  if (strncasecmp(request->url, "https:", 6) == 0)
    curl_easy_setopt(curl, CURLOPT_REDIR_PROTOCOLS_STR, "https");
  curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1000L);
  curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, stall_seconds);
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, pass_on);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &its);
  return perform(curl, request, reply);
}
