"""Keeps encoded images on disk, so that a training run encodes each one once."""

import os
import pickle
import shutil
import tempfile
import weakref
from typing import Any, NamedTuple

from comd._engine.errors import notices


class CacheOptions(NamedTuple):
    folder: str
    # None for a quarter of the free disk space.
    bytes_max: int | None = None


class DiskCache:
    """Values in a file without a name, which no other process can read or leave behind.

    When it is full, nothing more is added: a run cycles through its images, so evicting the oldest
    would remove each one just before it is needed. One thread adds values, and any may read them.
    """

    def __init__(self, options: CacheOptions) -> None:
        self.places: dict[str, tuple[int, int]] = {}
        self.size = 0
        self.bytes_max = 0
        try:
            os.makedirs(options.folder, exist_ok=True)
            self.descriptor, path = tempfile.mkstemp(dir=options.folder)
            weakref.finalize(self, os.close, self.descriptor)
            os.unlink(path)
            share = shutil.disk_usage(options.folder).free // 4
            self.bytes_max = share if options.bytes_max is None else options.bytes_max
        except OSError as error:
            self.give_up(str(error))

    def __contains__(self, key: str) -> bool:
        return key in self.places

    def read(self, key: str) -> Any:
        offset, size = self.places[key]
        return pickle.loads(os.pread(self.descriptor, size, offset))

    def add(self, key: str, value: Any) -> None:
        if self.bytes_max == 0:
            return
        data = pickle.dumps(value)
        if self.size + len(data) > self.bytes_max:
            self.give_up(f"it has reached its limit of {self.bytes_max / 1e9:.1f} GB")
            return
        try:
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
