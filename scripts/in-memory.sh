#!/usr/bin/env bash
# Runs a command with its temporary files in memory, and removes them afterwards. The tests create
# and sync so many small files that a disk's file system would take a tenth of their time.
set -euo pipefail
# A container's /dev/shm is usually too small, and forbids running programs.
read -r free options < <(findmnt -nb --direction backward -o AVAIL,OPTIONS /dev/shm) || exec "$@"
if ((free < 2 ** 31)) || [[ $options == *noexec* ]]; then exec "$@"; fi
TMPDIR=$(mktemp --directory --tmpdir=/dev/shm comd.XXXX)
trap 'rm -rf "$TMPDIR"' EXIT
TMPDIR=$TMPDIR "$@"
