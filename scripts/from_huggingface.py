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
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "python"))
import comd
from comd._datasets import record as record  # for scripts that convert rows of their own


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("source", metavar="name")
    parser.add_argument("--out", required=True, type=pathlib.Path)
    parser.add_argument("--subset", help="the dataset's configuration name")
    parser.add_argument("--split", help="default: train, or the only split of local files")
    parser.add_argument("--limit", type=int, help="maximum number of records")
    try:
        comd.export_dataset(**vars(parser.parse_args()))
    except (comd.DatasetError, ImportError) as error:
        raise SystemExit(f"from_huggingface: {error}") from None


if __name__ == "__main__":
    main()
