#!/usr/bin/env bash
# The open-ended mode with real models at one tile, on 40 photographs; the teacher is an endpoint.
# Usage: open_ended.sh COMD PHOTOS WORK. Rerun it to resume.
set -euo pipefail
comd="$1" photos=("$2"/*) work="$3" port=8077
mkdir -p "$work/photos"
cp "${photos[@]:500:40}" "$work/photos"
for size in 500M 256M; do
  [ -d "$work/$size" ] ||
    "$comd" model convert "HuggingFaceTB/SmolVLM-$size-Instruct" --image-side 512 --out "$work/$size"
done
"$comd" serve "$work/500M" --precision w8a8 --port "$port" 2>"$work/serve.log" &
trap 'kill $!' EXIT
for _ in $(seq 300); do grep -q serving "$work/serve.log" || sleep 1; done
"$comd" run --teacher "http://127.0.0.1:$port/v1" --student "$work/256M" --images "$work/photos" \
  --iterations 2 --max-new-tokens 64 --workers 1 --dir "$work/run"
