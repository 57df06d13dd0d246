#!/usr/bin/env bash
# Creates the datasets of Examples/real-text.yaml in models/real-text, and lists missing models.
# usage: prepare.sh DATA      (DATA holds scienceqa/test_4241.jsonl; default: $COMD_DATA_DIR)
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)"
top="$(cd "$here/../.." && pwd)"
data="${1:-${COMD_DATA_DIR:-}}"
[ -n "$data" ] || { echo "usage: prepare.sh DATA (or set COMD_DATA_DIR)" >&2; exit 2; }
out="$top/models/real-text"

"${PYTHON:-python3}" "$here/pools.py" "$data" "$out/data"
missing=0
need() {
  [ -e "$out/$1" ] && return
  echo "missing: $out/$1, from the Hugging Face repository $2" >&2
  missing=1
}
need Qwen2.5-Coder-1.5B-Instruct.Q4_K_M.gguf Qwen/Qwen2.5-Coder-1.5B-Instruct-GGUF
need SmolLM2-135M-Instruct.Q4_1.gguf bartowski/SmolLM2-135M-Instruct-GGUF
[ "$missing" = 0 ] || exit 1
echo "ready: comd run --config Examples/real-text.yaml --dir runs/real-text --workers 1"
