#!/usr/bin/env bash
# Builds a wheel with the program, its shared libraries and their licenses. Needs the tools of
# requirements/wheel.txt on PATH. Usage: package-wheel.sh COMD FOLDER
set -euo pipefail
umask 022
build=$(realpath "$1")
folder=$(realpath -m "$2")
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
scripts/wheel-project.sh "$build" "$work"
echo 'sbom-files = ["comd.cdx.json"]' >>"$work/pyproject.toml"
scripts/wheel-libraries.sh .build/wheel-libraries
libraries=$(realpath .build/wheel-libraries)
LD_LIBRARY_PATH=$libraries/lib scripts/wheel_contents.py "$build" "$libraries" "$work"
cd "$work"

version=$("$build" --version)
SOURCE_DATE_EPOCH=$(stat -c %Y "$build")
export COMD_VERSION=${version#comd } SOURCE_DATE_EPOCH
hatchling build --target wheel
# The tag is that of the newest symbol version that the program or a library needs.
LD_LIBRARY_PATH=$libraries/lib auditwheel repair --wheel-dir "$folder" dist/*.whl
