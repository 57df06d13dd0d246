"""Lets the runs of a benchmark encode each image only once."""

import contextlib
import os
import pathlib
import threading
from collections.abc import Iterator


@contextlib.contextmanager
def sharing_features(shared: pathlib.Path, run: pathlib.Path) -> Iterator[None]:
    """Links the files of a run's feature cache with a folder, because the run deletes its own."""
    cache = run / "workers/shared/features"
    finished = threading.Event()
    linked: set[str] = set()

    def link_new_files(source: pathlib.Path, target: pathlib.Path) -> None:
        for path in source.glob("[0-9a-f]" * 64):
            if path.name not in linked:
                with contextlib.suppress(FileExistsError):
                    os.link(path, target / path.name)
                linked.add(path.name)

    def share() -> None:
        while not finished.wait(1):
            # The cache exists only while a worker runs.
            with contextlib.suppress(FileNotFoundError):
                link_new_files(shared, cache)
                link_new_files(cache, shared)

    thread = threading.Thread(target=share)
    thread.start()
    try:
        yield
    finally:
        finished.set()
        thread.join()
