"""Imports VLMEvalKit's datasets and models from a checkout, without its optional dependencies.

Used by compare_scorers.py. Needs pandas, pillow and tqdm.
"""

import csv
import importlib.abc
import importlib.machinery
import os
import sys
import types
from pathlib import Path
from unittest.mock import MagicMock


class Placeholders(importlib.abc.MetaPathFinder, importlib.abc.Loader):
    """Supplies a mock for each package that VLMEvalKit imports and that is not installed."""

    def find_spec(self, name, path, target=None):
        frame = sys._getframe(1)
        while frame.f_globals.get("__name__", "").startswith(("importlib", "_frozen_importlib")):
            frame = frame.f_back
        if name.startswith("vlmeval") or not frame.f_globals["__name__"].startswith("vlmeval"):
            return None
        return importlib.machinery.ModuleSpec(name, self, is_package=True)

    def create_module(self, spec):
        module = MagicMock(__path__=[], __spec__=spec, __name__=spec.name)
        module.url.return_value = False  # validators.url: every file is local
        return module

    def exec_module(self, module):
        pass


def load(checkout, data_folder):
    """Makes `vlmeval` importable. It reads its tables from `data_folder`."""
    root = Path(checkout)
    root = root / "vlmeval" if (root / "vlmeval").is_dir() else root
    if not (root / "smp").is_dir():
        sys.exit(f"{checkout} is neither a checkout of VLMEvalKit nor its package vlmeval")
    os.environ |= {"LMUData": str(data_folder), "PRED_FORMAT": "tsv"}
    # These packages' own __init__.py would import every model and benchmark.
    for name in ("", "dataset", "vlm", "vlm/llava", "vlm/qwen2_vl", "vlm/internvl"):
        package = types.ModuleType(f"vlmeval/{name}".strip("/").replace("/", "."))
        package.__path__ = [str(root / name)]
        sys.modules[package.__name__] = package
    sys.meta_path.append(Placeholders())
    kinds = {}
    sys.modules["vlmeval.dataset"].DATASET_TYPE = lambda name, default=None: kinds[name]
    sys.modules["vlmeval.dataset"].DATASET_MODALITY = lambda name: "IMAGE"
    sys.modules["vlmeval.dataset"].kinds = kinds


def dataset(kind, name):
    """Reads NAME.tsv with one of VLMEvalKit's dataset classes, without checking its checksum."""
    sys.modules["vlmeval.dataset"].kinds[name] = kind.TYPE
    return type(kind.__name__, (kind,), {"DATASET_MD5": {}})(name)


def write_table(path, rows):
    columns = list(dict.fromkeys(column for row in rows for column in row))
    with open(path, "w", newline="") as file:
        writer = csv.DictWriter(file, columns, delimiter="\t", lineterminator="\n")
        writer.writeheader()
        writer.writerows(rows)
