#!/bin/bash
# Runs the workers: sbatch --array=1-16 deploy/slurm/workers.sbatch CLUSTER
#
# Array task N uses the access file wN. On preemption or at the time limit, the worker finishes its
# jobs and hands off its training shards. It rejoins the run when Slurm restarts the task.
#
# Further arguments go to `comd worker`. For the experimental PyTorch engine, give each task a GPU:
#   sbatch --array=1-4 --gpus=1 deploy/slurm/workers.sbatch CLUSTER --device cuda
#SBATCH --job-name=comd-worker
#SBATCH --cpus-per-task=8
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --signal=B:USR1@60
set -euo pipefail
cluster=${1:?the cluster folder} name=w$SLURM_ARRAY_TASK_ID
access=$cluster/keys/workers/$name.access
# Wait for the coordinator job to create the access file.
for _ in {1..600}; do [ -e "$access" ] && break; sleep 1; done
comd worker --access "$access" --dir "${COMD_CACHE:-/var/tmp}/comd-$name" \
  --threads "${SLURM_CPUS_PER_TASK:-1}" "${@:2}" &
# Requeue the job on SIGUSR1, which Slurm sends before the time limit. Stop comd on SIGTERM.
# Do not use SLURM_JOB_ID: for one of the tasks, it is also the ID of the whole array.
trap 'scontrol requeue "${SLURM_ARRAY_JOB_ID}_$SLURM_ARRAY_TASK_ID" || :' USR1
trap 'kill -TERM $!' TERM
# A signal interrupts `wait`, so keep waiting until comd has exited.
while status=0; wait $! || status=$?; kill -0 $! 2>/dev/null; do :; done
exit "$status"
