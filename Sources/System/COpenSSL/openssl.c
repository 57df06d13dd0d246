#include "COpenSSL.h"

#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <pthread.h>
#include <stdlib.h>

/// These fail only without memory, or where OpenSSL was built without the algorithm.
static void require(int done) {
  if (done != 1) abort();
}

/// Cached, because a lookup takes three times as long as hashing a short string.
static EVP_MD *sha256;

static void fetch(void) { sha256 = EVP_MD_fetch(NULL, "SHA256", NULL); }

co_sha256 *co_sha256_new(void) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, fetch);
  EVP_MD_CTX *hash = EVP_MD_CTX_new();
  require(hash != NULL && EVP_DigestInit_ex(hash, sha256, NULL));
  return hash;
}

void co_sha1(uint8_t digest[20], const void *bytes, size_t count) {
  require(EVP_Digest(bytes, count, digest, NULL, EVP_sha1(), NULL));
}

void co_sha256_free(co_sha256 *hash) { EVP_MD_CTX_free(hash); }

void co_sha256_update(co_sha256 *hash, const void *bytes, size_t count) {
  require(EVP_DigestUpdate(hash, bytes, count));
}

void co_sha256_finish(co_sha256 *hash, uint8_t digest[32]) {
  require(EVP_DigestFinal_ex(hash, digest, NULL));
}

bool co_x25519(uint8_t shared[32], const uint8_t secret_key[32], const uint8_t public_key[32]) {
  EVP_PKEY *own = EVP_PKEY_new_raw_private_key(EVP_PKEY_X25519, NULL, secret_key, 32);
  EVP_PKEY *other = EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, NULL, public_key, 32);
  EVP_PKEY_CTX *context = own == NULL ? NULL : EVP_PKEY_CTX_new(own, NULL);
  size_t count = 32;
  const bool done = other != NULL && context != NULL && EVP_PKEY_derive_init(context) == 1 &&
                    EVP_PKEY_derive_set_peer(context, other) == 1 &&
                    EVP_PKEY_derive(context, shared, &count) == 1 && count == 32;
  EVP_PKEY_CTX_free(context);
  EVP_PKEY_free(other);
  EVP_PKEY_free(own);
  return done;
}

bool co_hkdf(uint8_t key[32], const uint8_t *secret, size_t secret_count, const uint8_t *salt,
             size_t salt_count, const uint8_t *info, size_t info_count) {
  EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_id(EVP_PKEY_HKDF, NULL);
  size_t count = 32;
  const bool done =
      context != NULL && EVP_PKEY_derive_init(context) == 1 &&
      EVP_PKEY_CTX_set_hkdf_md(context, EVP_sha256()) == 1 &&
      (salt_count == 0 || EVP_PKEY_CTX_set1_hkdf_salt(context, salt, (int)salt_count) == 1) &&
      EVP_PKEY_CTX_set1_hkdf_key(context, secret, (int)secret_count) == 1 &&
      EVP_PKEY_CTX_add1_hkdf_info(context, info, (int)info_count) == 1 &&
      EVP_PKEY_derive(context, key, &count) == 1;
  EVP_PKEY_CTX_free(context);
  return done;
}

/// libcrypto counts in `int`.
static const size_t chunk_bytes = 1 << 30;

static bool pass(EVP_CIPHER_CTX *context, uint8_t *out, const uint8_t *in, size_t count) {
  for (size_t place = 0; place < count; place += chunk_bytes) {
    const size_t rest = count - place;
    int written;
    if (EVP_CipherUpdate(context, out + place, &written, in + place,
                         (int)(rest < chunk_bytes ? rest : chunk_bytes)) != 1)
      return false;
  }
  return true;
}

bool co_seal(uint8_t *sealed, const uint8_t key[32], const uint8_t nonce[co_nonce_bytes],
             const void *bytes, size_t count) {
  EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
  int written;
  const bool done =
      context != NULL && EVP_CipherInit_ex(context, EVP_aes_256_gcm(), NULL, key, nonce, 1) == 1 &&
      pass(context, sealed, bytes, count) &&
      EVP_CipherFinal_ex(context, sealed + count, &written) == 1 &&
      EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, co_tag_bytes, sealed + count) == 1;
  EVP_CIPHER_CTX_free(context);
  return done;
}

bool co_open(void *bytes, const uint8_t key[32], const uint8_t nonce[co_nonce_bytes],
             const uint8_t *sealed, size_t count) {
  EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
  uint8_t end[EVP_MAX_BLOCK_LENGTH];
  int written;
  const bool done =
      context != NULL && EVP_CipherInit_ex(context, EVP_aes_256_gcm(), NULL, key, nonce, 0) == 1 &&
      pass(context, bytes, sealed, count) &&
      EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, co_tag_bytes, (void *)(sealed + count)) ==
          1 &&
      EVP_CipherFinal_ex(context, end, &written) == 1;
  EVP_CIPHER_CTX_free(context);
  return done;
}
