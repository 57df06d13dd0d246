"""Damage to records, images, prompts and the config file."""

import pathlib
import re
import struct
import zlib

from damages.world import kind, leaves

IMAGES = pathlib.Path(__file__).resolve().parents[2] / "Tests/Fixtures/Formats/images"

# Records.


@kind
def other_type(world):
    """a field has the wrong type"""
    file, records, number = world.pick_record()
    holder, key, path = world.random.choice(list(leaves(records[number])))
    others = [17, -1.5, True, None, "text", [], {}, ["text"], {"text": "text"}]
    holder[key] = world.random.choice([x for x in others if type(x) is not type(holder[key])])
    return world.write_records(file, records, number, where=path)


@kind
def field_missing(world):
    """a field is missing"""
    file, records, number = world.pick_record()
    fields = [leaf for leaf in leaves(records[number]) if isinstance(leaf[0], dict)]
    holder, key, path = world.random.choice(fields)
    del holder[key]
    return world.write_records(file, records, number, where=path)


@kind
def unknown_field(world):
    """a record has an unknown field"""
    values = [None, "text", 1e300, 10**30, [[1, 2], {"a": "b"}], {"image": 5}, "\\\"", float("nan"),
              float("-inf")]  # fmt: skip
    file, records, number = world.pick_record()
    value = world.random.choice(values)
    records[number] = {"score": value, **records[number]}
    return world.write_records(file, records, number, where=f"score: {value}", expected="same")


@kind
def nested(world):
    """a field is a deeply nested list"""
    file, records, number = world.pick_record()
    depth = world.random.choice([100, 1_000, 10_000, 1_000_000])
    records[number]["tree"] = "HERE"
    damage = world.write_records(file, records, number, where=f"{depth} deep")
    world.write(file, world.read(file).replace(b'"HERE"', b"[" * depth + b"]" * depth))
    return damage


@kind
def other_record(world):
    """a record is not a valid object"""
    file, records, number = world.pick_record()
    records[number] = world.random.choice([None, [], {}, "text", 5, [records[number]]])
    return world.write_records(file, records, number)


@kind
def long_text(world):
    """a string exceeds the context length"""
    file, records, number, holder, key = world.pick_text()
    words = world.random.choice([600, 5_000, 100_000, 1_000_000])
    holder[key] += " red" * words
    return world.write_records(file, records, number, where=f"{words} words", expected="told")


@kind
def empty_text(world):
    """a string is empty"""
    file, records, number, holder, key = world.pick_text()
    holder[key] = world.random.choice(["", " ", "\n\t", "\u3000", "<image>"])
    return world.write_records(file, records, number, expected="told")


@kind
def image_marks(world):
    """a string has stray <image> placeholders"""
    file, records, number, holder, key = world.pick_text()
    for _ in range(world.random.randrange(1, 4)):
        place = world.random.randrange(len(holder[key]) + 1)
        holder[key] = holder[key][:place] + "<image>" + holder[key][place:]
    return world.write_records(file, records, number)


@kind
def repeated(world):
    """a record is duplicated"""
    file, records, number = world.pick_record()
    count = world.random.choice([1, 5, 50])
    return world.write_records(
        file, records + [records[number]] * count, number, where=f"{count} times more"
    )


def pick_image_name(world):
    file, records, number = world.pick_record()
    return file, records, number, records[number]["image"]


@kind
def foreign_image(world):
    """a record's image path is outside the image folder"""
    file, records, number, name = pick_image_name(world)
    others = ["../" * 9 + "etc/passwd", "/etc/passwd", f"https://example.org/{name}", name.upper(),
              name + "/", "/dev/zero", "x" * 5000, "a\0b.png", "."]  # fmt: skip
    records[number]["image"] = world.random.choice(others)
    return world.write_records(
        file, records, number, where=records[number]["image"][:40], expected="told"
    )


@kind
def absolute_paths(world):
    """records have absolute image paths"""
    file, records, _ = world.pick_record()
    folder = "data" if file.endswith(".jsonl") else "data/images"
    for record in records:
        record["image"] = str(world.path(folder) / record["image"])
    return world.write_records(file, records, expected="same")


# Images.


def png(width, height, rows, bits=8):
    """A grayscale PNG. Each row in `rows` starts with its filter byte."""

    def chunk(name, content):
        body = name + content
        return struct.pack(">I", len(content)) + body + struct.pack(">I", zlib.crc32(body))

    header = struct.pack(">IIBBBBB", width, height, bits, 0, 0, 0, 0)
    return (b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", header) + chunk(b"IDAT", zlib.compress(rows, 1))
            + chunk(b"IEND", b""))  # fmt: skip


@kind
def other_image(world):
    """an image has a rare format, or one that does not match its extension"""
    suffixes = (".png", ".jpg", ".webp", ".tif", ".bmp", ".gif")
    formats = sorted(path for path in IMAGES.iterdir() if path.suffix in suffixes)
    chosen = world.random.choice(formats)
    return world.write(world.pick("images"), chosen.read_bytes(), f"now {chosen.name}", "full")


@kind
def unknown_image(world):
    """an image has an unsupported format, or only the first bytes of a supported one"""
    formats = {
        "GIF's first bytes": b"GIF89a\x01\0\x01\0\x80\0\0\0\0\0\xff\xff\xff",
        "TIFF's first bytes": b"II*\0\x08\0\0\0" + bytes(100),
        "HEIC's first bytes": b"\0\0\0\x18ftypheic\0\0\0\0mif1heic" + bytes(100),
        "AVIF's first bytes": b"\0\0\0\x18ftypavif\0\0\0\0mif1avif" + bytes(100),
        "SVG": b'<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"/>',
        "JPEG's first bytes": b"\xff\xd8\xff\xe0" + bytes(100),
        "PNG's first bytes": b"\x89PNG\r\n\x1a\n" + bytes(100),
    }
    chosen = world.random.choice(sorted(formats))
    return world.write(world.pick("images"), formats[chosen], f"now {chosen}", "told")


@kind
def cut_jpeg(world):
    """a JPEG is truncated"""
    chosen = world.random.choice(sorted(IMAGES.glob("*.jpg")))
    content = chosen.read_bytes()
    place = world.random.randrange(2, len(content) * 9 // 10)
    return world.write(
        world.pick("images"), content[:place], f"{place} bytes of {chosen.name}", "told"
    )


@kind
def huge_image(world):
    """an image is huge, or its header claims so"""
    file = world.pick("images")
    side = world.random.choice([20_000, 100_000, 2**31 - 1])
    if side == 20_000:
        return world.write(file, png(side, side, bytes(side * (side // 8 + 1)), 1), f"{side}²")
    return world.write(file, png(side, side, bytes(99)), f"{side}² in the header", "told")


@kind
def odd_size(world):
    """an image is empty, tiny or one pixel wide"""
    width, height = world.random.choice([(1, 1), (1, 4000), (4000, 1), (3, 2), (0, 0), (0, 48)])
    rows = (b"\0" + b"\x80" * width) * height
    expected = "any" if width and height else "told"
    return world.write(
        world.pick("images"), png(width, height, rows), f"{width}×{height}", expected
    )


# Settings and prompts.


@kind
def odd_setting(world):
    """a setting has an absurd value"""
    text = world.read("cluster.yaml").decode()
    match = world.random.choice(list(re.finditer(r"(\w+): ([^\s{}\[\],]+)", text)))
    value = world.random.choice(
        ["-1", "nonsense", "1e99", "9" * 30, "[]", "{}", "~", "''", "0.5", ".nan"]
    )
    text = text[: match.start(2)] + value + text[match.end(2) :]
    return world.write("cluster.yaml", text.encode(), f"{match[1]}: {value}", words=(match[1],))


@kind
def misspelt_setting(world):
    """a config key is misspelled"""
    text = world.read("cluster.yaml").decode()
    match = world.random.choice(list(re.finditer(r"(\w+):(?= )", text)))
    text = text[: match.end(1)] + "x" + text[match.end(1) :]
    return world.write("cluster.yaml", text.encode(), match[1], "told", words=(match[1],))


@kind
def placeholder_missing(world):
    """a prompt template lacks a placeholder"""
    file = f"prompts/{world.random.choice(['judge', 'augmentor'])}.txt"
    text = world.read(file).decode()
    name = world.random.choice(re.findall(r"{\w+}", text))
    return world.write(file, text.replace(name, "").encode(), name, words=(name.strip("{}"),))
