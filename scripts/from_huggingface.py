#!/usr/bin/env python3
"""Converts a Hugging Face Hub dataset or Parquet files to JSON Lines and image files for comd.

usage: from_huggingface.py NAME --out FOLDER [--subset NAME] [--split train] [--limit N]

NAME is a dataset on the Hub, or a local folder or file. Requires `pip install datasets`.
In a local folder, the names of the Parquet files or of their subfolders tell the split, as in
data/train-00000-of-00002.parquet or test/0000.parquet, and a subset is a subfolder.

Writes FOLDER/records.jsonl and FOLDER/images/. In cluster.yaml, set `instructions`, `captions` or
`conversations` to the former and `images` to the latter. Images are copied without re-encoding.
Columns keep their names, except that images are replaced by their file names and FineVision's
`texts` becomes `messages`.

example: from_huggingface.py trl-lib/llava-instruct-mix --out data/mix --limit 100000
"""

import argparse
import json
import os
import pathlib
import re
import sys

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
# The words by which the Hub recognizes a split in a path.
SPLITS = {
    "train": {"train", "training"},
    "validation": {"validation", "valid", "val", "dev"},
    "test": {"test", "testing", "eval", "evaluation"},
}


def images_in(value):
    """Returns the bytes of each image in a cell."""
    values = value if isinstance(value, list) else [value]
    found = []
    for item in values:
        if isinstance(item, dict) and set(item) == {"bytes", "path"}:
            content = item["bytes"]
            if content is None and item["path"]:
                content = pathlib.Path(item["path"]).read_bytes()
            if content:
                found.append(content)
    return found


def save(content, folder, number, place):
    suffix = next((name for start, name in SUFFIXES.items() if re.match(start, content)), "img")
    name = f"{number // 1000:05}/{number:08}-{place}.{suffix}"
    path = folder / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
    return name


def messages(texts):
    """Converts FineVision's turns to messages."""
    return [
        {"role": role, "content": turn[role]}
        for turn in texts
        for role in ("user", "assistant")
        if turn.get(role)
    ]


def record(row, folder, number):
    """Converts a row to a comd record, and saves its images."""
    written, images = {}, []
    for column, value in row.items():
        if found := images_in(value):
            images += [
                save(content, folder, number, len(images) + place)
                for place, content in enumerate(found)
            ]
        elif column == "texts" and isinstance(value, list):
            written["messages"] = messages(value)
        elif value is not None and not isinstance(value, bytes):
            written[column] = value
    written.pop("images", None)
    if images:
        written["image" if len(images) == 1 else "images"] = (
            images[0] if len(images) == 1 else images
        )
    return written


def undecoded(feature, datasets):
    """Returns the same features with image decoding turned off."""
    if isinstance(feature, datasets.Image):
        return datasets.Image(decode=False)
    if isinstance(feature, dict):
        return type(feature)({name: undecoded(inner, datasets) for name, inner in feature.items()})
    if isinstance(feature, list):
        return [undecoded(inner, datasets) for inner in feature]
    if isinstance(getattr(feature, "feature", None), datasets.Image):
        return type(feature)(datasets.Image(decode=False))
    return feature


def split_of(file):
    """Returns the split that a relative path names, or None."""
    shard = re.fullmatch(r"(.+?)-\d{5}-of-\d{5}.*", file.stem)
    name = shard and shard[1]
    for part in (file.stem, *reversed(file.parent.parts)):
        words = set(re.findall("[a-z]+", part.lower()))
        if named := [split for split, spellings in SPLITS.items() if words & spellings]:
            # A shard is named after its split, which may be train_sft or test_hard.
            return name if name and part == file.stem else "+".join(named)
    return name


def files_of_split(files, split, subset):
    """Returns the files of one split, and says which are skipped. Paths are relative."""
    if subset and any(subset in file.parent.parts for file in files):
        files = [file for file in files if subset in file.parent.parts]
    elif subset not in (None, "default"):
        raise SystemExit(f"from_huggingface: no subfolder is named {subset}: omit --subset")
    splits = {}
    for file in files:
        splits.setdefault(split_of(file), []).append(file)
    wanted = split or "train"
    spellings = next((words for words in SPLITS.values() if wanted in words), set())
    names = [wanted] if wanted in splits else [name for name in splits if name in spellings]
    if not names and len(splits) == 1 and (not split or (None in splits and split == "train")):
        names = list(splits)
    if not names:
        found = ", ".join(sorted(name or "(none)" for name in splits))
        raise SystemExit(
            f"from_huggingface: no Parquet file belongs to the split {wanted}; the files' names "
            f"have the splits {found}: set --split to one of them, or pass a single file"
        )
    for name, group in splits.items():
        verb = "converting" if name in names else "skipping"
        folders = ", ".join(sorted({f"{file.parent}/" for file in group}))
        print(f"{verb} split {name or '(none)'}: {len(group)} files in {folders}", file=sys.stderr)
    return sorted(file for name in names for file in splits[name])


def load(options, datasets):
    if os.path.exists(options.name):
        path = pathlib.Path(options.name)
        folder, found = (path.parent, [path]) if path.is_file() else (path, path.rglob("*.parquet"))
        files = sorted(file.relative_to(folder) for file in found)
        if not files:
            raise SystemExit(f"{path}: contains no Parquet files")
        files = [
            str(folder / file) for file in files_of_split(files, options.split, options.subset)
        ]
        return datasets.load_dataset("parquet", data_files=files, split="train", streaming=True)
    return datasets.load_dataset(
        options.name, options.subset, split=options.split or "train", streaming=True
    )


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("name")
    parser.add_argument("--out", required=True, type=pathlib.Path)
    parser.add_argument("--subset", help="the dataset's configuration name")
    parser.add_argument("--split", help="default: train, or the only split of local files")
    parser.add_argument("--limit", type=int, help="maximum number of records")
    options = parser.parse_args()
    try:
        import datasets
    except ImportError:
        raise SystemExit("from_huggingface: run `pip install datasets` first") from None
    rows = load(options, datasets)
    if rows.features:
        rows = rows.cast(datasets.Features(undecoded(dict(rows.features), datasets)))
    options.out.mkdir(parents=True, exist_ok=True)
    count = 0
    with open(options.out / "records.jsonl", "w", encoding="utf-8") as file:
        for number, row in enumerate(rows if options.limit is None else rows.take(options.limit)):
            json.dump(
                record(row, options.out / "images", number), file, ensure_ascii=False, default=str
            )
            file.write("\n")
            count = number + 1
            if count % 1000 == 0:
                print(f"\r{count} records", end="", file=sys.stderr, flush=True)
    print(
        f"\r{count} records: {options.out}/records.jsonl, images in {options.out}/images",
        file=sys.stderr,
    )


if __name__ == "__main__":
    main()
