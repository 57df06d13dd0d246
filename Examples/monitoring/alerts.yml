# Severity `page` needs immediate attention; `ticket` can wait until morning. Run the suggested
# commands on the coordinator's machine, with --dir RUN.
groups:
  - name: comd
    rules:
      - alert: ComdCoordinatorDown
        expr: up{job="comd"} == 0 and last_over_time(comd_run_remaining_seconds[1d]) > 600
        for: 5m
        labels: { severity: page }
        annotations:
          summary: The coordinator at {{ $labels.instance }} went down well before the run's ETA.
          description: >-
            Run `comd status` for the cause. Restart the coordinator with the same command to resume
            the run. Workers wait up to four hours for it.

      - alert: ComdRunEnded
        expr: >-
          up{job="comd"} == 0 and max_over_time(up{job="comd"}[1h]) == 1
          unless last_over_time(comd_run_remaining_seconds[1d]) > 600
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The run at {{ $labels.instance }} has ended.
          description: >-
            Check with `comd status` whether it finished. If it did, `comd report` shows the
            results. Otherwise, restart the coordinator with the same command.

      - alert: ComdNoWorkers
        expr: comd_workers{health="alive"} == 0
        for: 10m
        labels: { severity: page }
        annotations:
          summary: The run at {{ $labels.instance }} has no workers.
          description: >-
            Start workers. If they are already running, check their logs for connection errors.
            Common causes are a firewall, an outdated address in the access file, and a version
            mismatch.

      - alert: ComdStalled
        expr: >-
          changes(comd_jobs{state="ended"}[5m]) == 0
          unless on (instance) changes(comd_training_steps[5m]) > 0
          unless on (instance) comd_paused == 1
          unless on (instance) comd_run_info{phase="preparing"}
          unless on (instance) comd_workers{health="alive"} == 0
        for: 30m
        labels: { severity: page }
        annotations:
          summary: >-
            The run at {{ $labels.instance }} has workers, but has not completed a job or training
            step in 30 minutes.
          description: >-
            `comd explain` shows what the run is waiting for. If a single step or request normally
            takes this long with your models, increase `for` in this rule.

      - alert: ComdWorkersLost
        expr: >-
          (comd_workers{health="alive"} > 0)
          <= 0.75 * max_over_time(comd_workers{health="alive"}[6h])
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: >-
            The run at {{ $labels.instance }} has lost at least a quarter of its workers;
            {{ $value }} remain.
          description: >-
            The run continues at reduced throughput. Check the machines that are missing from `comd
            status`, and restart their workers. Ignore this alert if you stopped them on purpose.

      - alert: ComdFailures
        expr: comd_current_failures > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: The run at {{ $labels.instance }} has persistent failures.
          description: >-
            `comd status` lists the failures and their causes, such as an unresponsive endpoint, a
            worker with too little memory, or an unreadable image.

      - alert: ComdInvalidMessages
        expr: increase(comd_worker_invalid_messages_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: Worker {{ $labels.worker }} has sent invalid messages.
          description: >-
            The messages were dropped; see the coordinator's log for details. Make sure that the
            worker runs the same version of comd as the coordinator. If it does, test the machine's
            memory, or revoke the worker with `comd revoke {{ $labels.worker }}`.
