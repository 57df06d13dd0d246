#!/bin/bash
# Workers of a run: sbatch --array=1-16 deploy/slurm/workers.sbatch CLUSTER
#
# Task N uses the access file wN. When its job is preempted or reaches its time limit, the worker
# finishes its jobs and hands over its training state. It rejoins when it is restarted.
#SBATCH --job-name=comd-worker
#SBATCH --cpus-per-task=8
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --signal=B:USR1@60
set -euo pipefail
cluster=${1:?the folder of the cluster} name=w$SLURM_ARRAY_TASK_ID
access=$cluster/keys/workers/$name.access
# The coordinator's job creates the access file.
for _ in {1..600}; do [ -e "$access" ] && break; sleep 1; done
comd worker --access "$access" --dir "${COMD_CACHE:-/var/tmp}/comd-$name" \
  --threads "${SLURM_CPUS_PER_TASK:-1}" &
# SIGUSR1 arrives before the time limit and requeues the job. SIGTERM stops it.
# SLURM_JOB_ID cannot be used: for one task, it is also the id of the whole array.
trap 'scontrol requeue "${SLURM_ARRAY_JOB_ID}_$SLURM_ARRAY_TASK_ID" || :' USR1
trap 'kill -TERM $!' TERM
# A signal interrupts `wait` while comd is still running, so wait again.
while status=0; wait $! || status=$?; kill -0 $! 2>/dev/null; do :; done
exit "$status"
