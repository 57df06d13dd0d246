// Reads the first frame of a GIF, as Pillow does. Later frames are never decompressed.
#include "images.h"

#include <stdlib.h>
#include <string.h>

#include <gif_lib.h>

struct source {
  const uint8_t *bytes;
  size_t left;
  int is_truncated;
};

static int take(GifFileType *gif, GifByteType *target, int count) {
  struct source *source = gif->UserData;
  if (count < 0 || (size_t)count > source->left) {
    source->is_truncated = 1;
    return 0;
  }
  memcpy(target, source->bytes, count);
  source->bytes += count;
  source->left -= count;
  return count;
}

// Reads up to the pixels of the first frame, and finds the index of its transparent colour.
static int find_frame(GifFileType *gif, int *transparent) {
  GifRecordType type;
  while (DGifGetRecordType(gif, &type) == GIF_OK) {
    if (type == IMAGE_DESC_RECORD_TYPE) return DGifGetImageDesc(gif);
    int code;
    GifByteType *block; // its length, then its bytes
    if (type != EXTENSION_RECORD_TYPE || DGifGetExtension(gif, &code, &block) != GIF_OK) break;
    GraphicsControlBlock control;
    if (code == GRAPHICS_EXT_FUNC_CODE && block != NULL &&
        DGifExtensionToGCB(block[0], block + 1, &control) == GIF_OK)
      *transparent = control.TransparentColor;
    while (block != NULL)
      if (DGifGetExtensionNext(gif, &block) != GIF_OK) return GIF_ERROR;
  }
  return GIF_ERROR;
}

static comd_image_status read_frame(GifFileType *gif, int transparent, const comd_canvas *canvas) {
  const GifImageDesc *frame = &gif->Image;
  const ColorMapObject *palette = frame->ColorMap ? frame->ColorMap : gif->SColorMap;
  // Without a palette, an index is a grey level.
  uint8_t colors[256][3] = {{0}};
  for (int i = 0; i < 256; i++) {
    if (i == transparent) memset(colors[i], 255, 3);
    else if (palette == NULL) memset(colors[i], i, 3);
    else if (i < palette->ColorCount) memcpy(colors[i], &palette->Colors[i], 3);
  }
  // The frame may cover only a part of the canvas.
  for (size_t place = 0; place < canvas->rgb_count; place += 3)
    memcpy(canvas->rgb + place, colors[transparent < 0 ? 0 : transparent], 3);

  GifPixelType *row = calloc(frame->Width, 1);
  if (row == NULL) return COMD_IMAGE_NO_MEMORY;
  // The first row and the step of each pass: one pass, or four if the frame is interlaced.
  static const int passes[5][2] = {{0, 1}, {0, 8}, {4, 8}, {2, 4}, {1, 2}};
  for (int pass = frame->Interlace ? 1 : 0; pass < (frame->Interlace ? 5 : 1); pass++) {
    for (int y = passes[pass][0]; y < frame->Height; y += passes[pass][1]) {
      if (DGifGetLine(gif, row, frame->Width) != GIF_OK) {
        free(row);
        return COMD_IMAGE_DAMAGED;
      }
      uint8_t *to = comd_canvas_row(canvas, frame->Top + y) + 3 * frame->Left;
      for (int x = 0; x < frame->Width; x++) memcpy(to + 3 * x, colors[row[x]], 3);
    }
  }
  free(row);
  return COMD_IMAGE_OK;
}

static int larger(int a, int b) { return a > b ? a : b; }

comd_image_status comd_gif_read(
    const uint8_t *bytes, size_t count, comd_canvas *canvas, comd_image_info *info) {
  struct source source = {.bytes = bytes, .left = count};
  int error, transparent = NO_TRANSPARENT_COLOR;
  comd_image_status status = COMD_IMAGE_DAMAGED;
  comd_image_set_message(info, "GIF data that giflib cannot decode");
  GifFileType *gif = DGifOpen(&source, take, &error);
  if (gif != NULL && find_frame(gif, &transparent) == GIF_OK && gif->Image.Width > 0 &&
      gif->Image.Height > 0) {
    // The canvas grows if the frame reaches beyond it.
    status = comd_canvas_begin(
        canvas, larger(gif->SWidth, gif->Image.Left + gif->Image.Width),
        larger(gif->SHeight, gif->Image.Top + gif->Image.Height), &(comd_metadata){0}, info);
    if (status == COMD_IMAGE_OK && canvas->rgb != NULL)
      status = read_frame(gif, transparent, canvas);
  }
  if (gif != NULL) DGifCloseFile(gif, &error);
  return status != COMD_IMAGE_OK && source.is_truncated ? COMD_IMAGE_TRUNCATED : status;
}
