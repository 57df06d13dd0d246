"""Converts Hugging Face datasets and Parquet files to the JSON Lines and images that comd reads."""

from __future__ import annotations

import dataclasses
import glob
import io
import itertools
import json
import os
import re
import sys
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

from comd._errors import DatasetError

if TYPE_CHECKING:
    from datasets import Dataset, IterableDataset

SUFFIXES = {
    rb"\xff\xd8": "jpg",
    rb"\x89PNG": "png",
    rb"RIFF": "webp",
    rb"GIF8": "gif",
    rb"BM": "bmp",
    rb"II[*+]\0|MM\0[*+]": "tif",
    rb"(?s)....ftypavi": "avif",
    rb"(?s)....ftyp(he|mif|msf)": "heic",
}
UNKNOWN_SUFFIX = "img"
ROWS_PER_FOLDER = 1000
# The words by which the Hub recognizes a split in a path.
SPLITS = {
    "train": {"train", "training"},
    "validation": {"validation", "valid", "val", "dev"},
    "test": {"test", "testing", "eval", "evaluation"},
}


@dataclasses.dataclass(frozen=True)
class ExportedDataset:
    """The output of `export_dataset`.

    Attributes:
        images: the folder of images.
        records: the JSON Lines file, with one line per row.
    """

    images: Path
    records: Path


def confined(path: str, origin: str) -> str:
    """Resolves the path in a cell of the dataset whose file, folder or Hub ID is `origin`.

    Raises:
        DatasetError: it leads out of the dataset, which could then send any file to the teacher.
    """
    local = Path(origin).expanduser()
    if local.exists():
        # A single file may lie among private ones, as in the home folder: it owns none of them.
        folder = local.resolve()
        file = folder / path
        # A broken path cannot be resolved reliably; `read_image` reports it.
        real = file.resolve() if os.path.exists(file) else folder / "missing"
        is_inside = folder.is_dir() and "://" not in path and folder in real.parents
        if is_inside and not any(part.startswith(".") for part in real.relative_to(folder).parts):
            return str(file)
    else:
        own = rf"((zip|tar)://[^:]*::)?hf://datasets/{re.escape(origin)}[@/][^:]*"
        if re.fullmatch(own, path) and ".." not in path.split("/"):
            return path
    raise DatasetError(
        f"{origin} refers to {path!r}, which is outside the dataset. If that is a single file, "
        "pass its folder. If you trust it, load it with `datasets.load_dataset`, and pass the "
        "result to the Python module"
    )


def read_image(path: str) -> bytes:
    """Reads a file, a URL or a member of an archive; raises `DatasetError` if it cannot."""
    try:
        if "://" in path:
            from datasets.utils.file_utils import xopen

            with xopen(path, "rb") as file:
                return bytes(file.read())
        if os.path.isfile(path):  # a pipe or a device might never end
            return Path(path).read_bytes()
        reason = "it is missing, or not a regular file"
    except (OSError, KeyError, zipfile.BadZipFile) as error:
        reason = repr(error)
    raise DatasetError(f"cannot read the image {path!r}: {reason}. Restore it, or remove its row")


def with_image_names(value: Any, origin: str | None, store: Callable[[bytes], str]) -> Any:
    """Returns a cell in which each image is replaced by the name that `store` gives it."""
    if isinstance(value, dict) and set(value) == {"bytes", "path"}:
        content = value["bytes"]
        if content is None and value["path"]:
            content = read_image(confined(value["path"], origin) if origin else value["path"])
        return store(content) if content else None
    if isinstance(value, dict):
        return {name: with_image_names(inner, origin, store) for name, inner in value.items()}
    if isinstance(value, list):
        return [with_image_names(inner, origin, store) for inner in value]
    if isinstance(value, bytes):
        return store(value) if value.startswith((b"\xff\xd8\xff", b"\x89PNG")) else None
    if hasattr(value, "getbands"):  # a Pillow image, from a `map` or a transform
        buffer = io.BytesIO()
        (value.convert("RGB") if value.mode == "CMYK" else value).save(buffer, "PNG")
        return store(buffer.getvalue())
    return value


def has_only(names: list[str], value: Any) -> bool:
    """Whether a cell has nothing but these names, in a list or alone."""
    if isinstance(value, list):
        return all(has_only(names, inner) for inner in value)
    return value is None or (isinstance(value, str) and value in names)


def suffix_of(content: bytes) -> str | None:
    """Returns the usual suffix of an image file, or None if its format is unknown."""
    for signature, suffix in SUFFIXES.items():
        if re.match(signature, content):
            return suffix
    return None


def save(content: bytes, folder: Path, number: int, place: int) -> str:
    """Writes the image at a place in the row with this number, and returns its relative path."""
    stem = f"{number // ROWS_PER_FOLDER:05}/{number:08}-{place}"
    name = f"{stem}.{suffix_of(content) or UNKNOWN_SUFFIX}"
    path = folder / name
    if path.exists() and path.read_bytes() == content:
        return name
    # Answers are resumed by file name, so a row must keep its image, whatever its format is.
    suffixes = (*SUFFIXES.values(), UNKNOWN_SUFFIX)
    if any((folder / f"{stem}.{suffix}").exists() for suffix in suffixes):
        raise DatasetError(
            f"{folder} has the images of another dataset or list, which differs at position "
            f"{number}: delete it together with any answers about them, or use another path"
        )
    path.parent.mkdir(parents=True, exist_ok=True)
    partial = folder.with_name("image.partial")
    partial.write_bytes(content)
    partial.replace(path)
    return name


def saved_images(folder: Path) -> Iterator[Path]:
    """Yields the files that `save` has written to a folder."""
    return folder.glob("[0-9]*/[0-9]*")


def require_no_other_images(folder: Path, count: int) -> None:
    """Refuses a folder that has more images than the `count` that were just passed to `save`."""
    if sum(1 for _ in saved_images(folder)) > count:
        raise DatasetError(
            f"{folder} has the images of more rows, from an earlier call: "
            "pass all of them again, or use another path"
        )


def messages(texts: list[dict[str, str]]) -> list[dict[str, str]]:
    """Converts FineVision's turns to messages."""
    return [
        {"role": role, "content": turn[role]}
        for turn in texts
        for role in ("user", "assistant")
        if turn.get(role)
    ]


def record(
    row: dict[str, Any], folder: Path, number: int, origin: str | None = None
) -> dict[str, Any]:
    """Converts a row to a comd record, and saves its images. For `origin`, see `confined`."""
    written: dict[str, Any] = {}
    images: list[str] = []

    def store(content: bytes) -> str:
        images.append(save(content, folder, number, len(images)))
        return images[-1]

    for column, cell in row.items():
        earlier = len(images)
        value = with_image_names(cell, origin, store)
        if value is None or (len(images) > earlier and has_only(images[earlier:], value)):
            continue
        is_turns = isinstance(value, list) and all(isinstance(turn, dict) for turn in value)
        if column == "texts" and is_turns:
            written["messages"] = messages(value)
        else:
            written[column] = value
    paths = written.get("images")
    if images or not (isinstance(paths, list) and paths):
        written.pop("images", None)
    if len(images) == 1:
        written["image"] = images[0]
    elif images:
        written["images"] = images
    return written


def class_names(value: Any, names: list[str]) -> Any:
    """Replaces the index of a class, or each in a list, by its name; -1 means unlabeled."""
    if isinstance(value, list):
        return [class_names(inner, names) for inner in value]
    if isinstance(value, int):
        if value >= len(names):
            raise DatasetError(f"a row has class {value}, but there are {len(names)}: correct it")
        return names[value] if value >= 0 else None
    return value


def undecoded(feature: Any, datasets: Any) -> Any:
    """Returns the same features with image decoding turned off."""
    if isinstance(feature, datasets.Image):
        return datasets.Image(decode=False)
    if isinstance(feature, dict):
        return type(feature)({name: undecoded(inner, datasets) for name, inner in feature.items()})
    if isinstance(feature, list):
        return [undecoded(inner, datasets) for inner in feature]
    if hasattr(feature, "feature"):  # a list
        return dataclasses.replace(feature, feature=undecoded(feature.feature, datasets))
    if getattr(feature, "decode", False):  # audio, video or PDF, which name files, too
        return dataclasses.replace(feature, decode=False)
    return feature


def split_of(file: Path) -> str | None:
    """Returns the split that a relative path names, or None."""
    shard = re.fullmatch(r"(.+?)-\d{5}-of-\d{5}.*", file.stem)
    name = shard[1] if shard else None
    for part in (file.stem, *reversed(file.parent.parts)):
        words = set(re.findall("[a-z]+", part.lower()))
        if named := [split for split, spellings in SPLITS.items() if words & spellings]:
            # A shard is named after its split, which may be train_sft or test_hard.
            return name if name and part == file.stem else "+".join(named)
    return name


def files_of_split(files: list[Path], split: str | None, subset: str | None) -> list[Path]:
    """Returns the files of one split, and says which are skipped. Paths are relative."""
    if subset and any(subset in file.parent.parts for file in files):
        files = [file for file in files if subset in file.parent.parts]
    elif subset not in (None, "default"):
        raise DatasetError(f"no subfolder is named {subset}: omit the subset")
    splits: dict[str | None, list[Path]] = {}
    for file in files:
        splits.setdefault(split_of(file), []).append(file)
    wanted = split or "train"
    spellings = next((words for words in SPLITS.values() if wanted in words), set())
    names: list[str | None]
    names = [wanted] if wanted in splits else [name for name in splits if name in spellings]
    # Files whose names do not tell a split are the training split, as they are on the Hub.
    is_unnamed_train = split == "train" and None in splits
    if not names and len(splits) == 1 and (not split or is_unnamed_train):
        names = list(splits)
    if not names:
        found = ", ".join(sorted(name or "(none)" for name in splits))
        raise DatasetError(
            f"no Parquet file belongs to the split {wanted}; the files' names "
            f"have the splits {found}: choose one of them, or pass a single file"
        )
    for name, group in splits.items():
        verb = "converting" if name in names else "skipping"
        folders = ", ".join(sorted({f"{file.parent}/" for file in group}))
        print(f"{verb} split {name or '(none)'}: {len(group)} files in {folders}", file=sys.stderr)
    return sorted(file for name in names for file in splits[name])


def load(name: str, split: str | None, subset: str | None, datasets: Any) -> Any:
    path = Path(name).expanduser()
    if not path.exists():
        if path.suffix == ".parquet":
            raise DatasetError(f"{path}: no such file")
        return datasets.load_dataset(name, subset, split=split or "train", streaming=True)
    folder = path.parent if path.is_file() else path
    found = [path] if path.is_file() else list(path.rglob("*.parquet"))
    if not found:
        raise DatasetError(f"{path}: contains no Parquet files")
    names = files_of_split(sorted(file.relative_to(folder) for file in found), split, subset)
    # `datasets` takes them for patterns, in which `::` chains file systems.
    files = [glob.escape(str(folder / file)) for file in names]
    if chained := [file for file in files if "::" in file]:
        raise DatasetError(f"{chained[0]}: `datasets` cannot open a path with `::`; rename it")
    return datasets.load_dataset("parquet", data_files=files, split="train", streaming=True)


def export_dataset(
    source: str | os.PathLike[str] | Dataset | IterableDataset,
    out: str | os.PathLike[str],
    *,
    split: str | None = None,
    subset: str | None = None,
    limit: int | None = None,
) -> ExportedDataset:
    """Writes a dataset as `out/records.jsonl` and `out/images/`.

    Columns keep their names. Images become file names, also inside `messages`, and are listed in
    `image` or `images`. A `ClassLabel` becomes the name of its class, and FineVision's `texts`
    becomes `messages`. Encoded images are copied; those that a transform has decoded are saved as
    PNG. Repeating an export resumes it.

    Args:
        source: a dataset, its Hub ID, a Parquet file, or a folder of Parquet files.
        out: the folder to write.
        split: for an ID or a folder; by default `train`, or the only split of local files.
        subset: for an ID or a folder, the name of a configuration.
        limit: the maximum number of rows.

    Raises:
        DatasetError: the split or an image file is missing; `out` has the images of another
            dataset; or a source that is given by its ID or path refers to a file outside itself.
        ImportError: the package `datasets` is not installed.
    """
    try:
        import datasets
    except ImportError:
        raise ImportError("run `pip install datasets` first") from None
    has_transform = False
    origin = None
    if isinstance(source, str | os.PathLike):
        origin = os.fspath(source)
        rows = load(origin, split, subset, datasets)
    elif isinstance(source, datasets.Dataset):
        has_transform = source.format["type"] == "custom"
        rows = source if has_transform else source.with_format(None).to_iterable_dataset()
    elif isinstance(source, datasets.IterableDataset):
        rows = source.with_format(None)
    else:
        raise DatasetError(
            f"expected a path or one split of a dataset, such as dataset['train'], "
            f"not a {type(source).__name__}"
        )
    features = dict(rows.features or {})
    elements = {name: getattr(kind, "feature", kind) for name, kind in features.items()}
    classes = {name: kind.names for name, kind in elements.items() if hasattr(kind, "names")}
    if features and not has_transform:
        rows = rows.cast(datasets.Features(undecoded(features, datasets)))
    folder = Path(out).expanduser()
    exported = ExportedDataset(folder / "images", folder / "records.jsonl")
    exported.images.mkdir(parents=True, exist_ok=True)
    row_count = 0
    image_count = 0
    partial = folder / "records.partial"
    with partial.open("w", encoding="utf-8") as file:
        for row in itertools.islice(rows, limit):
            for column, names in classes.items():
                row[column] = class_names(row.get(column), names)
            written = record(row, exported.images, row_count, origin)
            row_count += 1
            image_count += 1 if "image" in written else len(written.get("images", ()))
            print(json.dumps(written, ensure_ascii=False, default=str), file=file)
            if row_count % 1000 == 0:
                print(f"\r{row_count} records", end="", file=sys.stderr, flush=True)
    require_no_other_images(exported.images, image_count)
    partial.replace(exported.records)
    summary = f"{row_count} records: {exported.records}, images in {exported.images}"
    print(f"\r{summary}", file=sys.stderr)
    return exported
