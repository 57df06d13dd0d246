#!/usr/bin/env bash
# Runs the demo's config with other seeds, and evaluates each saved student on ten times as many
# questions as the demo does. Usage: demo_seeds.sh COMD WORK SEED... Rerun it to resume.
set -euo pipefail
top="$(cd "$(dirname "$0")/../.." && pwd)"
comd="$1" work="$(mkdir -p "$2" && cd "$2" && pwd)"
for size in 12 120; do
  [ -f "$work/data-$size/evaluation.jsonl" ] ||
    "$comd" shapes sample --count 1050 --questions 6 --captions 4200 --evaluation "$size" \
      --out "$work/data-$size"
done
for seed in "${@:3}"; do
  sed -e "s#\.\./\.\./runs/shapes-data#$work/data-12#; s#\.\./\.\./Models#$top/Models#" \
    -e "s#^prompts: #&$top/Examples/shapes/#; s#seed: 1 #seed: $seed #" \
    "$top/Examples/shapes/cluster.yaml" >"$work/$seed.yaml"
  echo "seed $seed"
  # The number of workers does not change the weights.
  "$comd" run --config "$work/$seed.yaml" --dir "$work/$seed" --workers 1 --threads 1 \
    2>"$work/$seed.log"
  "$comd" eval --model "$work/$seed/student" --chat-template plain --threads 1 \
    --max-new-tokens 72 --answers "$work/$seed-answers" \
    exact-match --data "$work/data-120/evaluation.jsonl"
done
