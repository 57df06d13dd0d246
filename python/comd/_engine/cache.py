"""Keeps encoded images: all of a training run on disk, and the latest of inference in memory."""

import functools
import os
import pickle
import shutil
import tempfile
import weakref
from collections import OrderedDict
from collections.abc import Callable
from typing import Any, NamedTuple

from comd._engine.errors import notices


class CacheOptions(NamedTuple):
    folder: str
    # None for a quarter of the free disk space, as long as half of it stays free.
    bytes_max: int | None = None


class MemoryCache:
    """The most recently used openings of a model that is not trained.

    A run asks about one image in several batches and phases, and so does a conversation.
    """

    def __init__(self, bytes_max: int = 256 << 20, count_max: int = 4096) -> None:
        self.bytes_max = bytes_max
        self.count_max = count_max
        self.values: OrderedDict[str, tuple[Any, int]] = OrderedDict()
        self.size = 0

    def reader(self, key: str) -> Callable[[], Any] | None:
        """A function that returns the value, even if that has been evicted by then."""
        if key not in self.values:
            return None
        self.values.move_to_end(key)
        opening, _ = self.values[key]
        return lambda: opening

    def add(self, key: str, value: Any) -> None:
        size = len(key) + sum(level.nbytes for level in value.images.levels)
        self.size += size - self.values.pop(key, (None, 0))[1]
        self.values[key] = (value, size)
        while self.size > self.bytes_max or len(self.values) > self.count_max:
            _, (_, evicted) = self.values.popitem(last=False)
            self.size -= evicted


class DiskCache:
    """Values in a file without a name, which no other process can read or leave behind.

    When it is full, nothing more is added: a run cycles through its images, so evicting the oldest
    would remove each one just before it is needed. One thread adds values, and any may read them.
    """

    def __init__(self, options: CacheOptions) -> None:
        self.places: dict[str, tuple[int, int]] = {}
        self.size = 0
        self.bytes_max = 0
        # Several workers may each have a cache on this disk.
        self.free_bytes_min = 0
        self.folder = options.folder
        try:
            os.makedirs(options.folder, exist_ok=True)
            self.descriptor, path = tempfile.mkstemp(dir=options.folder)
            weakref.finalize(self, os.close, self.descriptor)
            os.unlink(path)
            if options.bytes_max is None:
                free = shutil.disk_usage(options.folder).free
                self.bytes_max, self.free_bytes_min = free // 4, free // 2
            else:
                self.bytes_max = options.bytes_max
        except OSError as error:
            self.give_up(str(error))

    def reader(self, key: str) -> Callable[[], Any] | None:
        """A function that returns the value, or None if there is no such value."""
        return functools.partial(self.read, *self.places[key]) if key in self.places else None

    def read(self, offset: int, size: int) -> Any:
        return pickle.loads(os.pread(self.descriptor, size, offset))

    def add(self, key: str, value: Any) -> None:
        if self.bytes_max == 0:
            return
        data = pickle.dumps(value)
        if self.size + len(data) > self.bytes_max:
            self.give_up(f"it has reached its limit of {self.bytes_max / 1e9:.1f} GB")
            return
        try:
            if shutil.disk_usage(self.folder).free < self.free_bytes_min:
                raise OSError("half of the disk's free space has been used")
            if os.pwrite(self.descriptor, data, self.size) < len(data):
                raise OSError("the disk is full")
        except OSError as error:
            self.give_up(str(error))
            return
        self.places[key] = (self.size, len(data))
        self.size += len(data)

    def give_up(self, reason: str) -> None:
        self.bytes_max = 0
        notices.warning(f"images that the feature cache lacks are encoded in every epoch: {reason}")


Cache = DiskCache | MemoryCache
