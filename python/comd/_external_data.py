"""Finds out whether an ONNX file refers to other files, before ONNX Runtime would read them.

Source: onnx.proto of ONNX 1.17, and https://protobuf.dev/programming-guides/encoding/.
"""

import mmap
from collections.abc import Iterator

# For each message that can contain a tensor, the numbers of those fields and their messages.
CHILDREN = {
    "model": {7: "graph", 20: "training", 25: "function"},
    "training": {1: "graph", 2: "graph"},
    "function": {7: "node", 11: "attribute"},
    "graph": {1: "node", 5: "tensor", 15: "sparse"},
    "node": {5: "attribute"},
    "attribute": {5: "tensor", 6: "graph", 10: "tensor", 11: "graph", 22: "sparse", 23: "sparse"},
    "sparse": {1: "tensor", 2: "tensor"},
    "tensor": {},
}
# The field of a tensor that names the file with its values.
EXTERNAL_DATA = 13
VARINT = 0
LENGTH_DELIMITED = 2
FIXED_SIZES = {1: 8, 5: 4}


def has_external_data(path: str) -> bool:
    """Raises `ValueError` if the file is not a Protocol Buffers message."""
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
        pending = [("model", range(len(content)))]
        while pending:
            message, span = pending.pop()
            for number, value in delimited_fields(content, span):
                if message == "tensor" and number == EXTERNAL_DATA:
                    return True
                if number in CHILDREN[message]:
                    pending.append((CHILDREN[message][number], value))
    return False


def delimited_fields(content: mmap.mmap, span: range) -> Iterator[tuple[int, range]]:
    """Yields the number and the position of each field of a message that has a length."""
    position = span.start
    while position < span.stop:
        tag, position = varint(content, position)
        number, wire_type = divmod(tag, 8)
        size = 0
        if wire_type == VARINT:
            _, position = varint(content, position)
        elif wire_type == LENGTH_DELIMITED:
            size, position = varint(content, position)
        elif wire_type in FIXED_SIZES:
            size = FIXED_SIZES[wire_type]
        else:
            raise ValueError("a field has an unknown type")
        # Other parsers cut a tag to 32 bits, and would see another field.
        if tag >= 1 << 32 or position + size > span.stop:
            raise ValueError("a field is invalid or incomplete")
        if wire_type == LENGTH_DELIMITED:
            yield number, range(position, position + size)
        position += size


def varint(content: mmap.mmap, position: int) -> tuple[int, int]:
    """Returns the integer at a position, and the position after it."""
    value = 0
    for index, byte in enumerate(content[position : position + 10]):
        value |= (byte & 0x7F) << (7 * index)
        if byte < 0x80:
            return value, position + index + 1
    raise ValueError("an integer is incomplete")
