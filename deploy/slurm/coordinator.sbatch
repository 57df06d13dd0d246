#!/bin/bash
# The coordinator of a run: sbatch deploy/slurm/coordinator.sbatch CLUSTER RUN [WORKERS]
#
# CLUSTER is a folder created by `comd init` and RUN is the run's folder. Both must be on a file
# system that all nodes share. If Slurm restarts the job on another node, the run resumes there, and
# the workers reconnect, because their access files are rewritten with that node's address.
#SBATCH --job-name=comd-coordinator
#SBATCH --cpus-per-task=2
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --signal=B:USR1@60
set -euo pipefail
cluster=${1:?the folder of the cluster} run=${2:?the folder of the run} workers=${3:-16}
comd init --dir "$cluster" --workers "$workers" --host "${COMD_HOST:-$(hostname -f)}"
comd coordinator --config "$cluster/cluster.yaml" --dir "$run" &
# SIGUSR1 arrives before the time limit and requeues the job. SIGTERM stops it.
trap 'scontrol requeue "$SLURM_JOB_ID" || :' USR1
trap 'kill -TERM $!' TERM
# A signal interrupts `wait` while comd is still running, so wait again.
while status=0; wait $! || status=$?; kill -0 $! 2>/dev/null; do :; done
exit "$status"
