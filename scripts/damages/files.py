"""Damage to any file's content, name or encoding, before or during a run."""

import gzip
import os

from damages.world import MODELS, kind

# A file's bytes.


@kind
def cut(world):
    """a file is truncated at a random byte"""
    file = world.pick()
    content = world.read(file)
    place = world.random.randrange(1, len(content))
    # A PNG's last bytes hold no pixels, and a JSON Lines file does not record its length.
    is_seen = (file.endswith(".png") and place < len(content) - 32) or file.endswith(".safetensors")
    expected = "told" if is_seen else "loose" if file.endswith(".jsonl") else None
    return world.write(file, content[:place], f"after {place} of {len(content)} bytes", expected)


@kind
def flipped_bit(world):
    """one bit of a file is flipped"""
    file = world.pick()
    content = bytearray(world.read(file))
    place, bit = world.random.randrange(len(content)), world.random.randrange(8)
    content[place] ^= 1 << bit
    return world.write(file, content, f"bit {bit} of byte {place}")


@kind
def overwritten(world):
    """some of a file's bytes are random"""
    file = world.pick()
    content = world.read(file)
    place = world.random.randrange(len(content))
    noise = world.random.randbytes(min(1 << world.random.randrange(13), len(content) - place))
    content = content[:place] + noise + content[place + len(noise) :]
    return world.write(file, content, f"{len(noise)} bytes from {place} on")


@kind
def zeroed(world):
    """a file keeps its length, but is zeroed from a random offset"""
    file = world.pick()
    content = world.read(file)
    place = world.random.randrange(len(content) - 1)
    return world.write(file, content[:place] + bytes(len(content) - place), f"from byte {place} on")


@kind
def byte_missing(world):
    """one byte of a file is missing"""
    file = world.pick()
    content = world.read(file)
    place = world.random.randrange(len(content) - 1)
    return world.write(file, content[:place] + content[place + 1 :], f"byte {place}")


@kind
def emptied(world):
    """a file is empty"""
    return world.write(world.pick(), b"")


@kind
def doubled(world):
    """a file holds its content twice"""
    file = world.pick()
    return world.write(file, world.read(file) * 2)


@kind
def other_file(world):
    """a file has another input's content"""
    file = other = world.pick()
    while other == file:
        other = world.pick()
    return world.write(file, world.read(other), f"now {other}", "loose")


@kind
def web_page(world):
    """a file is an HTML login page"""
    page = b"<!DOCTYPE html>\n<html><head><title>Log in</title></head><body></body></html>\n"
    return world.write(world.pick("data", "images", "models", "weights"), page, expected="told")


@kind
def lfs_pointer(world):
    """a file is a Git LFS pointer"""
    file = world.pick("data", "images", "models", "weights")
    text = "version https://git-lfs.github.com/spec/v1\noid sha256:{}\nsize {}\n"
    pointer = text.format("5e" * 32, len(world.read(file)))
    return world.write(file, pointer.encode(), expected="told")


@kind
def compressed(world):
    """a file is still gzipped"""
    file = world.pick()
    return world.write(file, gzip.compress(world.read(file), mtime=0))


# A file's name and type.


@kind
def renamed(world):
    """a file is renamed to "NAME (1)", like a second download"""
    file = world.pick()
    path = world.path(file)
    path.rename(path.with_stem(path.stem + " (1)"))
    return world.damage(file)


@kind
def removed(world):
    """a file is missing"""
    file = world.pick()
    world.path(file).unlink()
    return world.damage(file)


def replace(world, file, make):
    """Replaces a file with whatever `make` creates at its path."""
    path = world.path(file)
    path.unlink()
    make(path)
    return world.damage(file)


@kind
def linked(world):
    """files are symlinks, as in the Hugging Face Hub cache"""
    file = world.pick()
    (world.folder / "blobs").mkdir()
    folder = world.path(file).parent
    for number, path in enumerate(sorted(folder.iterdir())):
        if path.is_file():
            blob = world.folder / f"blobs/{number:040x}"
            path.rename(blob)
            path.symlink_to(os.path.relpath(blob, folder))
    return world.damage(file, "and its siblings", "same")


@kind
def linked_folder(world):
    """a folder is a symlink"""
    name = world.random.choice([*MODELS, "data", "data/images", "prompts"])
    place = world.folder / "elsewhere"
    world.path(name).rename(place)
    world.path(name).symlink_to(place)
    return world.damage(name, expected="same")


@kind
def dangling_link(world):
    """a file is a dangling symlink"""
    return replace(world, world.pick(), lambda path: path.symlink_to("gone"))


@kind
def link_loop(world):
    """a file is a symlink to itself"""
    return replace(world, world.pick(), lambda path: path.symlink_to(path.name))


@kind
def folder_loop(world):
    """a folder contains a symlink to itself"""
    name = world.random.choice([*MODELS, "data/images", "prompts"])
    (world.path(name) / "again").symlink_to(".")
    return world.damage(name, expected="same")


@kind
def folder(world):
    """a file is replaced by a folder"""
    return replace(world, world.pick(), lambda path: path.mkdir())


@kind
def fifo(world):
    """a file is a named pipe without a writer"""
    return replace(world, world.pick(), os.mkfifo)


@kind
def unreadable(world):
    """a file has no read permission"""
    file = world.pick()
    world.path(file).chmod(0)
    return world.damage(file)


# Text encoding.


def pick_plain_text(world):
    return world.pick("data", "data", "settings", "prompts")


@kind
def byte_order_mark(world):
    """a text file starts with a byte order mark"""
    file = pick_plain_text(world)
    return world.write(file, b"\xef\xbb\xbf" + world.read(file), expected="same")


@kind
def windows_lines(world):
    """a text file has CRLF line endings"""
    file = pick_plain_text(world)
    return world.write(file, world.read(file).replace(b"\n", b"\r\n"), expected="same")


@kind
def utf_16(world):
    """a text file is UTF-16"""
    file = pick_plain_text(world)
    return world.write(file, world.read(file).decode().encode("utf-16"))


@kind
def latin_1(world):
    """a text file has a Latin-1 character"""
    file = world.pick("data")
    if file.endswith(".csv"):
        lines = world.read(file).splitlines(keepends=True)
        number = world.random.randrange(1, len(lines))
        lines[number] = lines[number].replace(b"the", b"th\xe9", 1)
        return world.write(file, b"".join(lines), f"line {number + 1}", "told")
    file, records, number, holder, key = world.pick_text(file)
    holder[key] += " caf?"
    damage = world.write_records(file, records, number, expected="told")
    world.write(file, world.read(file).replace(b" caf?", b" caf\xe9"))
    return damage


@kind
def odd_characters(world):
    """a string has invisible characters or a lone surrogate"""
    odd = ["\0", "\ud83d", "\u202e", "\u200b" * 50, "\x1b[2J", "\ufffd", "e" + "\u0301" * 500]
    file, records, number, holder, key = world.pick_text()
    place = world.random.randrange(len(holder[key]))
    holder[key] = holder[key][:place] + world.random.choice(odd) + holder[key][place:]
    return world.write_records(file, records, number)


# During the run.


def later(world, act, **facts):
    file = world.pick()
    moment = world.random.random()
    return world.damage(
        file, f"after {moment:.0%} of the time", act=lambda: act(world.path(file)), moment=moment,
        **facts)  # fmt: skip


@kind
def removed_meanwhile(world):
    """a file is removed during the run"""
    return later(world, lambda path: path.unlink())


@kind
def cut_meanwhile(world):
    """a file is truncated during the run"""
    return later(world, lambda path: os.truncate(path, path.stat().st_size // 3))


@kind
def overwritten_meanwhile(world):
    """a file is overwritten during the run"""
    return later(world, lambda path: path.write_bytes(bytes(path.stat().st_size)))


@kind
def removed_between(world):
    """a file is removed before the run resumes"""
    return later(world, lambda path: path.unlink(), starts_again=True)


@kind
def cut_between(world):
    """a file is truncated before the run resumes"""
    return later(world, lambda path: os.truncate(path, path.stat().st_size // 3), starts_again=True)
