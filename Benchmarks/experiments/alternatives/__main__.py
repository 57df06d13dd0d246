"""Calls an alternative in a process of its own: MODULE FUNCTION, on arguments.json."""

import importlib
import json
import pathlib
import sys

if __name__ == "__main__":
    function = getattr(importlib.import_module(sys.argv[1]), sys.argv[2])
    result = function(*json.loads(pathlib.Path("arguments.json").read_text()))
    pathlib.Path("result.json").write_text(json.dumps(list(result or [])))
