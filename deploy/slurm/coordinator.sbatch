#!/bin/bash
# Runs the coordinator: sbatch deploy/slurm/coordinator.sbatch CLUSTER RUN [WORKERS]
#
# CLUSTER is a folder created by `comd init`, and RUN is the run folder. Both must be on a shared
# file system. If Slurm requeues the job on another node, the run resumes there. The access files are
# updated with the new address, and the workers reconnect.
#SBATCH --job-name=comd-coordinator
#SBATCH --cpus-per-task=2
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --signal=B:USR1@60
set -euo pipefail
cluster=${1:?the cluster folder} run=${2:?the run folder} workers=${3:-16}
comd init --dir "$cluster" --workers "$workers" --host "${COMD_HOST:-$(hostname -f)}"
comd coordinator --config "$cluster/cluster.yaml" --dir "$run" &
# Requeue the job on SIGUSR1, which Slurm sends before the time limit. Stop comd on SIGTERM.
trap 'scontrol requeue "$SLURM_JOB_ID" || :' USR1
trap 'kill -TERM $!' TERM
# A signal interrupts `wait`, so keep waiting until comd has exited.
while status=0; wait $! || status=$?; kill -0 $! 2>/dev/null; do :; done
exit "$status"
