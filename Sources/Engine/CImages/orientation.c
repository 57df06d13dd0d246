// Reads how an image is to be rotated, by the rules of Pillow's exif_transpose. Nothing here is an
// error: an image with damaged metadata is still used.
#include "images.h"

#include <string.h>

// EXIF data, which is a TIFF file.
typedef struct {
  const uint8_t *bytes;
  size_t count;
  int is_big_endian;
} tiff;

// Reads 1, 2 or 4 bytes; the caller checks that they exist.
static uint32_t number(const tiff *file, size_t offset, size_t size) {
  uint32_t value = 0;
  for (size_t i = 0; i < size; i++)
    value = value << 8 | file->bytes[offset + (file->is_big_endian ? i : size - 1 - i)];
  return value;
}

// Bytes of one value of each TIFF type; and which types are integers.
static const uint8_t value_bytes[14] = {0, 1, 1, 2, 4, 8, 1, 1, 2, 4, 8, 4, 8, 4};
static const uint8_t is_whole[14] = {[3] = 1, [4] = 1, [6] = 1, [8] = 1, [9] = 1, [13] = 1};

// The tag's value, 0 if it is no integer, −1 without the tag.
static int64_t exif_orientation(const uint8_t *exif, size_t count) {
  static const char name[6] = "Exif\0";
  // Some writers put the name in twice.
  for (int i = 0; i < 2 && count >= sizeof name && memcmp(exif, name, sizeof name) == 0; i++)
    exif += sizeof name, count -= sizeof name;
  if (count < 8) return -1;
  int is_little = exif[0] == 'I' && exif[1] == 'I', is_big = exif[0] == 'M' && exif[1] == 'M';
  // 42 in either byte order, whatever the first two bytes say: such files exist.
  int is_tiff = exif[2] + exif[3] == 42 && (exif[2] == 0 || exif[3] == 0);
  if (!is_tiff || (!is_little && !is_big)) return -1;
  tiff file = {.bytes = exif, .count = count, .is_big_endian = is_big};

  size_t place = number(&file, 4, 4);
  if (place > count || count - place < 2) return -1;
  uint32_t entries = number(&file, place, 2);
  uint64_t far_bytes = 0;
  for (place += 2; entries > 0 && count - place >= 12; entries--, place += 12) {
    uint32_t type = number(&file, place + 2, 2);
    if (type >= sizeof value_bytes) continue;
    uint64_t bytes = (uint64_t)number(&file, place + 4, 4) * value_bytes[type];
    if (bytes == 0) continue;
    size_t value = place + 8;
    if (bytes > 4) { // stored elsewhere
      far_bytes += bytes;
      if (far_bytes > count) continue;
      value = number(&file, value, 4);
      // Pillow stops here, too.
      if (value > count || bytes > count - value) return -1;
    }
    // The first of several numbers counts.
    if (number(&file, place, 2) == 274)
      return is_whole[type] ? number(&file, value, value_bytes[type]) : 0;
  }
  return -1;
}

static int xmp_orientation(const uint8_t *xmp, size_t count) {
  static const char name[] = "tiff:Orientation";
  size_t length = sizeof name - 1;
  for (size_t i = 0; i + length + 3 <= count; i++) {
    if (xmp[i] != name[0] || memcmp(xmp + i, name, length) != 0) continue;
    const uint8_t *after = xmp + i + length;
    // An attribute, ="6", or an element, >6.
    after += after[0] == '=' && after[1] == '"' ? 2 : after[0] == '>' ? 1 : 0;
    if (after > xmp + i + length && *after >= '0' && *after <= '9') return *after - '0';
  }
  return 1;
}

int comd_orientation(const comd_metadata *metadata) {
  int64_t value = metadata->orientation > 0 ? metadata->orientation : -1;
  if (value < 0 && metadata->exif) value = exif_orientation(metadata->exif, metadata->exif_count);
  if (value < 0 && metadata->xmp) value = xmp_orientation(metadata->xmp, metadata->xmp_count);
  return value >= 1 && value <= 8 ? (int)value : 1;
}
