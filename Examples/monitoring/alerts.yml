# severity: `page` needs somebody at once, `ticket` can wait for the morning. The commands are given
# on the coordinator's machine, with the run's folder: --dir RUN.
groups:
  - name: comd
    rules:
      - alert: ComdCoordinatorDown
        expr: up{job="comd"} == 0 and last_over_time(comd_run_remaining_seconds[1d]) > 600
        for: 5m
        labels: { severity: page }
        annotations:
          summary: The coordinator at {{ $labels.instance }} is gone, long before the run's end.
          description: >-
            `comd status` tells why. Start the coordinator again with the same command: the run goes
            on where it was. Workers wait for it for four hours.

      - alert: ComdRunEnded
        expr: >-
          up{job="comd"} == 0 and max_over_time(up{job="comd"}[1h]) == 1
          unless last_over_time(comd_run_remaining_seconds[1d]) > 600
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The run at {{ $labels.instance }} has ended.
          description: >-
            `comd status` tells whether it is finished. If so, `comd report` shows its results. If
            not, start the coordinator again with the same command.

      - alert: ComdNoWorkers
        expr: comd_workers{health="alive"} == 0
        for: 10m
        labels: { severity: page }
        annotations:
          summary: The run at {{ $labels.instance }} has no workers.
          description: >-
            Start workers. If they run, their logs say why they cannot connect: mostly a firewall,
            an old address in the access file, or another version of comd.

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
            The run at {{ $labels.instance }} has workers, but for half an hour no job and no
            training step has ended.
          description: >-
            `comd explain` tells what the run waits for. If single steps or answers of your models
            take that long, raise `for` in this rule.

      - alert: ComdWorkersLost
        expr: >-
          (comd_workers{health="alive"} > 0)
          <= 0.75 * max_over_time(comd_workers{health="alive"}[6h])
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: >-
            Of the workers at {{ $labels.instance }}, a quarter or more are gone; {{ $value }} are
            left.
          description: >-
            The run goes on, more slowly. Look at the machines that `comd status` no longer lists,
            and start their workers again. If you have stopped them yourself, do nothing.

      - alert: ComdFailures
        expr: comd_current_failures > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: Something fails again and again in the run at {{ $labels.instance }}.
          description: >-
            `comd status` lists the failures with their reasons, such as a model's server that does
            not answer, a worker with too little memory, or a picture that cannot be read.

      - alert: ComdInvalidMessages
        expr: increase(comd_worker_invalid_messages_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: Worker {{ $labels.worker }} has sent messages that make no sense.
          description: >-
            They were dropped, and the coordinator's log describes them. Install the coordinator's
            version of comd there. If it has that, test the machine's memory, or shut the worker out
            with `comd revoke {{ $labels.worker }}`.

      - alert: ComdJournalEnded
        expr: comd_journal_ended == 1
        labels: { severity: ticket }
        annotations:
          summary: The run at {{ $labels.instance }} no longer records its events.
          description: >-
            `comd status` tells why. The run goes on; only its replay lacks the rest.
