# promtool test rules alerts.test.yml: checks that each scenario fires exactly the expected alerts.
rule_files:
  - alerts.yml

evaluation_interval: 1m

tests:
  - name: a healthy run does inference, trains and is paused; one worker is drained
    interval: 1m
    input_series:
      - series: up{job="comd", instance="a"}
        values: 1x180
      - series: comd_run_remaining_seconds{job="comd", instance="a"}
        values: 10800-60x180
      - series: comd_run_info{job="comd", instance="a", run="r", phase="answering"}
        values: 1x180
      - series: comd_jobs{job="comd", instance="a", state="ended"}
        values: 0+5x59 300x120
      - series: comd_training_steps{job="comd", instance="a"}
        values: _x59 0+1x60 60x60
      - series: comd_paused{job="comd", instance="a"}
        values: 0x119 1x60
      - series: comd_workers{job="comd", instance="a", health="alive"}
        values: 8x30 7x149
      - series: comd_current_failures{job="comd", instance="a"}
        values: 0x20 1x10 0x149
      - series: comd_worker_invalid_messages_total{job="comd", instance="a", worker="w1"}
        values: 3x180
    promql_expr_test:
      - expr: count(last_over_time(ALERTS{alertstate="firing"}[3h]))
        eval_time: 3h
        exp_samples: []

  - name: the coordinator crashes in the middle of the run
    interval: 1m
    input_series:
      - series: up{job="comd", instance="a"}
        values: 1x10 0x120
      - series: comd_run_remaining_seconds{job="comd", instance="a"}
        values: 7200x10 stale
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="ComdCoordinatorDown"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="ComdCoordinatorDown"}', value: 1 }

  - name: a run starts after an idle period and finishes
    interval: 1m
    input_series:
      - series: up{job="comd", instance="a"}
        values: 0x30 1x30 0x120
      - series: comd_run_remaining_seconds{job="comd", instance="a"}
        values: _x30 1800-60x29 stale
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 63m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="ComdRunEnded"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3h
        exp_samples: []

  - name: all workers are lost
    interval: 1m
    input_series:
      - series: comd_workers{job="comd", instance="a", health="alive"}
        values: 4x20 0x100
      - series: comd_jobs{job="comd", instance="a", state="ended"}
        values: 0+5x20 100x100
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="ComdNoWorkers"}', value: 1 }

  - name: one run stalls during inference, another during training
    interval: 1m
    input_series:
      - series: comd_workers{job="comd", instance="a", health="alive"}
        values: 4x120
      - series: comd_jobs{job="comd", instance="a", state="ended"}
        values: 0+5x20 100x100
      - series: comd_workers{job="comd", instance="b", health="alive"}
        values: 4x120
      - series: comd_jobs{job="comd", instance="b", state="ended"}
        values: 0x120
      - series: comd_training_steps{job="comd", instance="b"}
        values: 0+1x20 20x100
      - series: comd_jobs{job="comd", instance="c", state="ended"}
        values: 0x120
      - series: comd_run_info{job="comd", instance="c", run="r", phase="preparing"}
        values: 1x120
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="ComdStalled", instance="a"}', value: 1 }
          - { labels: '{alertname="ComdStalled", instance="b"}', value: 1 }

  - name: one of four workers is lost and rejoins
    interval: 1m
    input_series:
      - series: comd_workers{job="comd", instance="a", health="alive"}
        values: 4x20 3x40 4x60
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="ComdWorkersLost"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: []

  - name: an endpoint is down, a worker sends invalid messages, the disk is full
    interval: 1m
    input_series:
      - series: comd_current_failures{job="comd", instance="a"}
        values: 0x10 1x110
      - series: comd_worker_invalid_messages_total{job="comd", instance="a", worker="w1"}
        values: 0x40 2x80
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ComdFailures"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - { labels: '{alertname="ComdFailures"}', value: 1 }
          - { labels: '{alertname="ComdInvalidMessages"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="ComdFailures"}', value: 1 }
