#!/usr/bin/env python3
"""Golden decoded images: EXIF orientation, transparency, all formats and corrupt files.

Writes small files into images/, and images/decoded.safetensors for these and for those from
make_images.py, which must run first. It holds Pillow's pixels after exif_transpose, composited on
white. Files that Pillow rejects go into images/refused/. Files whose pixels depend on a library's
rounding go into images/close/, with a decoded.safetensors of their own.

Made with Pillow 13.0.0, pillow-heif, tifffile, numpy 2.4.6, safetensors 0.8.0.
Run: python make_decoded_images.py
"""

import io
import os
import struct
import warnings
import zlib

import numpy as np
import pillow_heif
import tifffile
from PIL import Image, ImageOps
from safetensors.numpy import save_file

HERE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "images")
REFUSED = os.path.join(HERE, "refused")
CLOSE = os.path.join(HERE, "close")
os.makedirs(REFUSED, exist_ok=True)
os.makedirs(CLOSE, exist_ok=True)
pillow_heif.register_heif_opener()
warnings.simplefilter("ignore")  # some EXIF data is deliberately invalid
random = np.random.default_rng(11)
WIDTH, HEIGHT = 7, 5


def shown(data):
    """The RGB pixels that Pillow decodes from a file."""
    image = Image.open(io.BytesIO(data))
    image = ImageOps.exif_transpose(image)
    # convert("RGB") would clip. Take the upper byte, as Pillow does for 16-bit color.
    if image.mode in ("I;16", "I;16B"):
        image = Image.fromarray((np.array(image) >> 8).astype(np.uint8))
    if image.has_transparency_data:
        image = image.convert("RGBA")
        image = Image.alpha_composite(Image.new("RGBA", image.size, "white"), image)
    return np.array(image.convert("RGB"))


def write(name, data):
    shown(data)
    with open(os.path.join(HERE, name), "wb") as file:
        file.write(data)


def refuse(name, data):
    try:
        shown(data)
    except (OSError, SyntaxError, ValueError):
        with open(os.path.join(REFUSED, name), "wb") as file:
            file.write(data)
    else:
        raise SystemExit(f"Pillow reads {name}")


def saved(image, kind, **options):
    file = io.BytesIO()
    image.save(file, kind, **options)
    return file.getvalue()


def chunk(kind, body, checksum=None):
    crc = zlib.crc32(kind + body) if checksum is None else checksum
    return struct.pack(">I", len(body)) + kind + body + struct.pack(">I", crc)


def png(depth, color, rows, before=b"", behind=b"", header=None, data=None):
    """A PNG from its rows as bytes; color: 0 grey, 2 RGB, 3 palette, 4 grey with alpha, 6 RGBA."""
    header = header or chunk(b"IHDR", struct.pack(">IIBBBBB", WIDTH, HEIGHT, depth, color, 0, 0, 0))
    data = data or chunk(b"IDAT", zlib.compress(b"".join(b"\0" + row for row in rows), 9))
    return b"\x89PNG\r\n\x1a\n" + header + before + data + behind + chunk(b"IEND", b"")


def noise(bytes_per_row):
    return [random.integers(0, 256, bytes_per_row, dtype=np.uint8).tobytes() for _ in range(HEIGHT)]


rgb = Image.fromarray(
    np.stack(np.meshgrid(np.arange(WIDTH) * 40, np.arange(HEIGHT) * 60), -1).astype(np.uint8)[
        ..., [0, 1, 1]
    ]
    ^ np.array([0, 0, 255], np.uint8)
)
alpha = rgb.copy()
alpha.putalpha(Image.fromarray(random.integers(0, 256, (HEIGHT, WIDTH), dtype=np.uint8)))
plain = [row.tobytes() for row in np.array(rgb)]

# --- Orientation: from EXIF in each container, and from XMP if EXIF has none.


def exif(order="<", kind=3, value=None, entries=None, magic=None, count=1):
    """EXIF data with an orientation: its type, and its value as four bytes."""
    value = struct.pack(order + "HH", 6, 0) if value is None else value
    entry = struct.pack(order + "HHI", 274, kind, count) + value
    magic = magic or {"<": b"II*\0", ">": b"MM\0*"}[order]
    entries = [entry] if entries is None else entries
    return magic + struct.pack(order + "IH", 8, len(entries)) + b"".join(entries) + bytes(4)


for orientation in range(1, 9):
    tag = Image.Exif()
    tag[274] = orientation
    write(
        f"turned-{orientation}.jpg",
        saved(rgb, "JPEG", quality=60, subsampling=0, optimize=True, exif=tag),
    )
    write(f"turned-{orientation}.png", png(8, 2, plain, before=chunk(b"eXIf", tag.tobytes()[6:])))
write("turned.webp", saved(rgb, "WEBP", quality=60, exif=exif()))
write("turned-alpha.webp", saved(alpha, "WEBP", lossless=True, exif=b"Exif\0\0" + exif(">")))
packet = b'<x:xmpmeta xmlns:x="adobe:ns:meta/"><rdf:Description %s/></x:xmpmeta>'
for name, text in [
    ("attribute", b'tiff:Orientation="8"'),
    ("element", b"><tiff:Orientation>5</tiff:Orientation>"),
]:
    itxt = chunk(b"iTXt", b"XML:com.adobe.xmp\0\0\0\0\0" + packet % text)
    write(f"xmp-{name}.png", png(8, 2, plain, before=itxt))
    write(f"xmp-{name}.webp", saved(rgb, "WEBP", quality=60, xmp=packet % text))
    write(f"xmp-{name}.jpg", saved(rgb, "JPEG", quality=60, optimize=True, xmp=packet % text))
write(
    "xmp-beside-exif.webp",
    saved(rgb, "WEBP", quality=60, xmp=packet % b'tiff:Orientation="8"', exif=exif()),
)

# --- Invalid EXIF data must not make decoding fail.
date = struct.pack("<HHI", 306, 2, 20) + struct.pack("<I", 9999)
short = struct.pack("<HHIHH", 274, 3, 1, 6, 0)
odd = {
    "big-endian": exif(">"),
    "wrong-magic-order": exif(magic=b"II\0*"),
    "byte": exif(kind=1, value=b"\6\0\0\0"),
    "long": exif(kind=4, value=b"\6\0\0\0"),
    "signed-byte": exif(kind=6, value=b"\6\0\0\0"),
    "text": exif(kind=2, value=b"6\0\0\0", count=2),
    "unknown-type": exif(kind=77),
    "unknown-then-short": exif(entries=[struct.pack("<HHIHH", 274, 77, 1, 3, 0), short]),
    "no-count": exif(count=0),
    "two-values": exif(count=2, value=struct.pack("<HH", 3, 6)),
    "far-values": exif(count=3, value=struct.pack("<I", 26)) + struct.pack("<HHH", 8, 1, 1),
    "far-outside": exif(count=3, value=struct.pack("<I", 4000)),
    "huge-count": exif(count=2**31),
    "value-0": exif(value=bytes(4)),
    "value-9": exif(value=struct.pack("<HH", 9, 0)),
    "value-262": exif(value=struct.pack("<HH", 262, 0)),
    "behind-a-broken-tag": exif(entries=[date, short]),
    "twice": exif(entries=[short, struct.pack("<HHIHH", 274, 3, 1, 3, 0)]),
    "cut-in-tag": exif()[:16],
    "cut-behind-tag": exif()[:22],
    "directory-outside": b"II*\0" + struct.pack("<I", 4000) + exif()[8:],
}
for name, data in odd.items():
    write(f"exif-{name}.png", png(8, 2, plain, before=chunk(b"eXIf", data)))
write("exif-behind-pixels.png", png(8, 2, plain, behind=chunk(b"eXIf", exif())))

# --- Transparency and depths.
key = random.integers(0, 256, 3, dtype=np.uint8).tobytes()
grey_key = chunk(b"tRNS", b"\0" + plain[2][:1])
rgb_key = chunk(b"tRNS", b"".join(b"\0" + plain[1][i : i + 1] for i in range(3, 6)))
write("grey-key.png", png(8, 0, [row[::3] for row in plain], before=grey_key))
write("rgb-key.png", png(8, 2, plain, before=rgb_key))
write("bilevel-key.png", png(1, 0, noise(1), before=chunk(b"tRNS", b"\0\1")))
for depth in (1, 2, 4, 8):
    colors = chunk(
        b"PLTE", random.integers(0, 256, 3 * min(1 << depth, 40), dtype=np.uint8).tobytes()
    )
    rows = [
        bytes(b % 40 for b in row) if depth == 8 else row for row in noise((WIDTH * depth + 7) // 8)
    ]
    write(f"palette-{depth}bit-opaque.png", png(depth, 3, rows, before=colors))
    write(
        f"palette-{depth}bit-alpha.png",
        png(depth, 3, rows, before=colors + chunk(b"tRNS", b"\0\x60")),
    )
write("grey-2bit.png", png(2, 0, noise(2)))
write("grey-4bit.png", png(4, 0, noise(4)))
write("grey-alpha-16bit.png", png(16, 4, noise(4 * WIDTH)))
write("rgba-16bit.png", png(16, 6, noise(8 * WIDTH)))

# --- WebP.
write("lossy.webp", saved(rgb, "WEBP", quality=60))
write("lossless.webp", saved(rgb, "WEBP", lossless=True))
write("lossy-alpha.webp", saved(alpha, "WEBP", quality=60))
write("lossless-alpha.webp", saved(alpha, "WEBP", lossless=True))
write(
    "animated.webp",
    saved(alpha, "WEBP", save_all=True, append_images=[rgb.convert("RGBA")], lossless=True),
)

# --- Unusual JPEG files.
write("adobe-rgb.jpg", saved(rgb, "JPEG", quality=60, optimize=True, keep_rgb=True))
jpeg = saved(rgb, "JPEG", quality=60, optimize=True)
write("garbage-behind.jpg", jpeg + b"behind the end\xff\xd8\xff\xc0")

# --- Corrupt files: some that Pillow still reads, and some that it rejects.
idat = zlib.compress(b"".join(b"\0" + row for row in plain), 9)
note = b"Comment\0a note"
write("pixels-checksum.png", png(8, 2, plain, data=chunk(b"IDAT", idat, checksum=1)))
write("note-behind-checksum.png", png(8, 2, plain, behind=chunk(b"tEXt", note, checksum=1)))
write("no-end.png", png(8, 2, plain)[:-12])
header = struct.pack(">IIBBBBB", WIDTH, HEIGHT, 8, 2, 0, 0, 0)
refuse("header-checksum.png", png(8, 2, plain, header=chunk(b"IHDR", header, checksum=1)))
refuse("note-checksum.png", png(8, 2, plain, before=chunk(b"tEXt", note, checksum=1)))
refuse(
    "stream-checksum.png", png(8, 2, plain, data=chunk(b"IDAT", idat[:-1] + bytes([idat[-1] ^ 1])))
)
refuse("no-pixels.png", png(8, 2, plain, header=chunk(b"IHDR", bytes(4) + header[4:])))
refuse("cut.png", png(8, 2, plain)[:-30])
refuse("cut.jpg", jpeg[:-2])
refuse("cut.webp", saved(rgb, "WEBP", quality=60)[:-9])
refuse("no-pixels.jpg", jpeg.replace(struct.pack(">HH", HEIGHT, WIDTH), bytes(4)))

# --- TIFF.


def tiff(array, **options):
    file = io.BytesIO()
    tifffile.imwrite(file, array, metadata=None, software=False, **options)
    return file.getvalue()


deep = random.integers(0, 1 << 16, (HEIGHT, WIDTH, 3), dtype=np.uint16)
write("rgb.tif", saved(rgb, "TIFF"))
for compression in ("tiff_lzw", "tiff_adobe_deflate", "packbits", "jpeg"):
    write(f"{compression}.tif", saved(rgb, "TIFF", compression=compression))
write("fax.tif", saved(rgb.convert("1"), "TIFF", compression="group4"))
write("grey.tif", saved(rgb.convert("L"), "TIFF"))
write("palette.tif", saved(rgb.quantize(9), "TIFF", compression="tiff_lzw"))
write("alpha.tif", saved(alpha, "TIFF"))
write("grey-alpha.tif", saved(alpha.convert("LA"), "TIFF"))
write("pages.tif", saved(rgb, "TIFF", save_all=True, append_images=[alpha]))
write("white-is-zero.tif", tiff(np.array(rgb.convert("L")), photometric="miniswhite"))
write("grey-16bit.tif", tiff(deep[..., 0], byteorder=">"))
write("tiles.tif", tiff(np.array(rgb), tile=(16, 16), compression="zlib"))
write("big.tif", tiff(np.array(rgb), bigtiff=True))
write("planes.tif", tiff(np.array(rgb).transpose(2, 0, 1), photometric="rgb", planarconfig=2))
write("padded.tif", tiff(np.array(alpha), photometric="rgb", extrasamples=[0]))
for orientation in range(2, 9):
    write(f"turned-{orientation}.tif", saved(rgb, "TIFF", tiffinfo={274: orientation}))
refuse("cut.tif", saved(rgb, "TIFF")[:-9])

# --- BMP.


def bmp(depth, rows, height=HEIGHT, masks=(), colors=b""):
    """A BMP from its padded rows; with bit fields if it has masks."""
    extra = struct.pack("<4I", *masks) + bytes(68) if masks else b""
    fields = (40 + len(extra), WIDTH, height, 1, depth, 3 if masks else 0, 0, 0, 0)
    header = struct.pack("<IiiHHIIiiII", *fields, len(colors) // 4, 0) + extra + colors
    return b"BM" + struct.pack("<III", 0, 0, 14 + len(header)) + header + b"".join(rows)


write("rgb.bmp", saved(rgb, "BMP"))
write("bilevel.bmp", saved(rgb.convert("1"), "BMP"))
write("palette.bmp", saved(rgb.quantize(9), "BMP"))
write("short-palette.bmp", bmp(4, noise(4), colors=noise(20)[0]))
write("top-down.bmp", bmp(24, noise(24), height=-HEIGHT))
write("padded.bmp", bmp(32, noise(28)))
write("alpha.bmp", bmp(32, noise(28), masks=(0xFF0000, 0xFF00, 0xFF, 0xFF000000)))
refuse("cut.bmp", saved(rgb, "BMP")[:-9])

# --- GIF.
few = rgb.quantize(9)
write("still.gif", saved(few, "GIF"))
write("interlaced.gif", saved(few.resize((17, 19)), "GIF", interlace=True))
write("transparent.gif", saved(few, "GIF", transparency=2))
write("animated.gif", saved(few, "GIF", save_all=True, append_images=[few.rotate(180)]))
for name, options in [("inset", {}), ("inset-transparent", {"transparency": 2})]:
    gif = saved(few, "GIF", **options)
    frame = b"," + struct.pack("<4H", 0, 0, WIDTH, HEIGHT)
    write(f"{name}.gif", gif.replace(frame, b"," + struct.pack("<4H", 2, 1, WIDTH, HEIGHT)))
refuse("cut.gif", saved(few, "GIF")[:-9])

# --- Files that other libraries round differently.
smooth = rgb.resize((96, 64), Image.Resampling.BICUBIC)
veiled = smooth.copy()
veiled.putalpha(Image.linear_gradient("L").resize(smooth.size))
turn = Image.Exif()
turn[274] = 6
full = {"quality": 90, "chroma": 444}
ten_bits = io.BytesIO()
pillow_heif.from_bytes("RGB;16", smooth.size, (np.array(smooth, np.uint16) * 257).tobytes()).save(
    ten_bits, **full
)
close = {
    "cmyk.tif": tiff(np.array(alpha), photometric="separated"),
    "rgb-16bit.tif": tiff(deep, photometric="rgb"),
    "16bit.bmp": bmp(16, noise(16)),
    "rgb.heic": saved(smooth, "HEIF", **full),
    "alpha.heic": saved(veiled, "HEIF", **full),
    "turned.heic": saved(smooth, "HEIF", exif=turn.tobytes(), **full),
    "10bit.heic": ten_bits.getvalue(),
    "rgb.avif": saved(smooth, "AVIF", subsampling="4:4:4"),
    "alpha.avif": saved(veiled, "AVIF", subsampling="4:4:4"),
    "turned.avif": saved(smooth, "AVIF", subsampling="4:4:4", exif=turn.tobytes()),
}
for name, data in close.items():
    with open(os.path.join(CLOSE, name), "wb") as file:
        file.write(data)
# Every fourth pixel of each row and column keeps the file small.
save_file(
    {name: shown(data)[::4, ::4].astype(np.float16, order="C") for name, data in close.items()},
    os.path.join(CLOSE, "decoded.safetensors"),
)

expected = {}
for name in sorted(os.listdir(HERE)):
    if name.endswith((".png", ".jpg", ".webp", ".tif", ".bmp", ".gif")) and name not in (
        "wide.png",
        "tall.png",
        "tiny.png",
    ):
        with open(os.path.join(HERE, name), "rb") as file:
            expected[name] = shown(file.read()).astype(np.float16)
save_file(expected, os.path.join(HERE, "decoded.safetensors"))
