#!/usr/bin/env python3
"""Regenerates the tables in Markdown files.

usage: tables.py --comd-dev FILE DOCUMENT...

The text between the lines `<!-- comd-dev … -->` and `<!-- end -->` is replaced by that command's
output.
"""

import argparse
import pathlib
import re
import subprocess

BLOCK = re.compile(r"(<!-- comd-dev ([^\n]*) -->\n).*?(<!-- end -->)", re.S)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--comd-dev", required=True)
    parser.add_argument("documents", nargs="+", type=pathlib.Path)
    chosen = parser.parse_args()

    def printed(match):
        words = [chosen.comd_dev, *match[2].split()]
        table = subprocess.run(words, check=True, capture_output=True, text=True).stdout
        return f"{match[1]}{table}{match[3]}"

    for document in chosen.documents:
        document.write_text(BLOCK.sub(printed, document.read_text()))


if __name__ == "__main__":
    main()
