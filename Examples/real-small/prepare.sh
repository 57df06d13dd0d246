#!/usr/bin/env bash
# Creates the inputs of Examples/real-small.yaml in models/real-small: downloads the weights,
# assembles teacher and student, and converts a data folder's images and questions to datasets.
# usage: prepare.sh DATA      (DATA holds scienceqa/ and flickr8k_1000/; default: $COMD_DATA_DIR)
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)"
top="$(cd "$here/../.." && pwd)"
data="${1:-${COMD_DATA_DIR:-}}"
[ -n "$data" ] || { echo "usage: prepare.sh DATA (or set COMD_DATA_DIR)" >&2; exit 2; }
out="$top/models/real-small"
python="${PYTHON:-python3}"
comd="${COMD:-$top/.build/release/comd}"

"$python" "$here/fetch.py" "$out/weights"
"$python" "$here/pools.py" "$data" "$out/data"
# SmolLM2 has no image token, so reuse a special token that its chat template does not use.
assemble() {
  [ -e "$out/$1/config.json" ] && return
  "$comd" model assemble --language "$out/weights/SmolLM2-135M-Instruct.Q4_1.gguf" \
    --vision "$out/weights/dinov2-vit-s14" --projector mlp2x_gelu --image-token "<empty_output>" \
    --seed 1 "${@:2}" --out "$out/$1"
}
assemble teacher
assemble student --layers 12
echo "ready: $comd run --config Examples/real-small.yaml --dir runs/real-small --workers 2"
