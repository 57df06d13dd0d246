#ifndef COMD_COPENSSL_H
#define COMD_COPENSSL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// The libcrypto operations that this project needs, each as one call. Keys are 32 bytes.

/// Incremental SHA-256.
typedef struct evp_md_ctx_st co_sha256;

co_sha256 *co_sha256_new(void);
void co_sha256_free(co_sha256 *hash);
void co_sha256_update(co_sha256 *hash, const void *bytes, size_t count);
/// Writes the digest. No more bytes may be added afterwards.
void co_sha256_finish(co_sha256 *hash, uint8_t digest[32]);

/// SHA-1, which git uses for object IDs.
void co_sha1(uint8_t digest[20], const void *bytes, size_t count);

/// X25519: the shared secret of two key pairs. Returns false for an invalid public key.
/// Source: RFC 7748, section 5.
bool co_x25519(uint8_t shared[32], const uint8_t secret_key[32], const uint8_t public_key[32]);

/// HKDF with SHA-256. Source: RFC 5869.
bool co_hkdf(uint8_t key[32], const uint8_t *secret, size_t secret_count, const uint8_t *salt,
             size_t salt_count, const uint8_t *info, size_t info_count);

enum { co_nonce_bytes = 12, co_tag_bytes = 16 };

/// AES-256-GCM without additional data. `sealed` gets `count` bytes and the tag.
/// Source: NIST SP 800-38D.
bool co_seal(uint8_t *sealed, const uint8_t key[32], const uint8_t nonce[co_nonce_bytes],
             const void *bytes, size_t count);
/// `sealed` holds `count` bytes and the tag. Returns false, leaving `bytes` undefined, if the data
/// was modified or sealed with another key.
bool co_open(void *bytes, const uint8_t key[32], const uint8_t nonce[co_nonce_bytes],
             const uint8_t *sealed, size_t count);

#endif
