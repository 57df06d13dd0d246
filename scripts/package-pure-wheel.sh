#!/usr/bin/env bash
# Builds the wheel without the program, for any platform. It needs no Swift, only hatchling on PATH.
# Usage: package-pure-wheel.sh FOLDER
set -euo pipefail
umask 022
folder=$(realpath -m "$1")
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -r python/{comd,pyproject.toml,README.md} "$work"
install -D -m 644 LICENSE "$work/licenses/comd"
COMD_VERSION=$(sed -n 's/.*comdVersion = "\(.*\)"/\1/p' \
  Sources/Coordinator/CoordinatorRuntime/Version.swift)
export COMD_VERSION
cd "$work"
hatchling build --target wheel --directory "$folder"
