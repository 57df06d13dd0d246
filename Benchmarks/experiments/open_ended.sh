#!/usr/bin/env bash
# Competitive distillation with a real teacher, SmolVLM-500M, and nothing but 60 photographs.
# Usage: open_ended.sh COMD PHOTOS WORK. Rerun it to resume.
set -euo pipefail
comd="$1" photos=("$2"/*) work="$3"
mkdir -p "$work/photos"
cp "${photos[@]:500:60}" "$work/photos"
"$comd" run --teacher HuggingFaceTB/SmolVLM-500M-Instruct --teacher-resolution 512 \
  --images "$work/photos" --preset small-teacher --iterations 2 --max-new-tokens 64 \
  --resolution 512 --max-teacher-requests 300 --dir "$work/run"
