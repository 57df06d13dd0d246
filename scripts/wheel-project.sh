#!/usr/bin/env bash
# Fills a folder with what hatchling needs for a wheel that has the program.
# usage: wheel-project.sh COMD FOLDER      (absolute paths)
set -euo pipefail
cd "$(dirname "$0")/.."
cp -r python/{comd,pyproject.toml,hatch_build.py,README.md} "$2"
cat python/program.toml >>"$2/pyproject.toml"
install -D --strip "$1" "$2/comd/bin/comd"
scripts/licenses.sh "$1" "$2/licenses"
