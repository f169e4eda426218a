# For `promtool test rules`. Two servers, a and b, share a store.
rule_files: [../../deploy/alerts.yaml]
tests:
  - name: a healthy store, also if one server cannot read it
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - { series: 'pawl_store_up{job="pawl", instance="a"}', values: 1x30 }
      - { series: 'pawl_store_longest_ordinary_hold_seconds{job="pawl", instance="a"}', values: 3500x30 }
      - { series: 'pawl_store_longest_ordinary_wait_seconds{job="pawl", instance="a"}', values: 290x30 }
      - { series: 'pawl_store_lost_leases{job="pawl", instance="a"}', values: 0x30 }
      - { series: 'pawl_store_jobs_unnamed{job="pawl", instance="a"}', values: 0x30 }
      - { series: 'pawl_store_up{job="pawl", instance="b"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []

  - name: PawlStoreUnreadable fires once, and ends
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - { series: 'pawl_store_up{job="pawl", instance="a"}', values: 0x10 1x10 }
      - { series: 'pawl_store_up{job="pawl", instance="b"}', values: 0x10 1x10 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PawlStoreUnreadable"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []

  - name: PawlLockHeldTooLong fires once, and ends
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - {
          series: 'pawl_store_longest_ordinary_hold_seconds{job="pawl", instance="a"}',
          values: 3700x10 3500x10,
        }
      - {
          series: 'pawl_store_longest_ordinary_hold_seconds{job="pawl", instance="b"}',
          values: 3700x10 3500x10,
        }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PawlLockHeldTooLong"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []

  - name: PawlLockAwaitedTooLong fires once, and ends
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - {
          series: 'pawl_store_longest_ordinary_wait_seconds{job="pawl", instance="a"}',
          values: 310x10 290x10,
        }
      - {
          series: 'pawl_store_longest_ordinary_wait_seconds{job="pawl", instance="b"}',
          values: 310x10 290x10,
        }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PawlLockAwaitedTooLong"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []

  - name: PawlLeasesLost fires once, and ends
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - { series: 'pawl_store_lost_leases{job="pawl", instance="a"}', values: 2x10 0x10 }
      - { series: 'pawl_store_lost_leases{job="pawl", instance="b"}', values: 2x10 0x10 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PawlLeasesLost"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []

  - name: PawlJobFailed fires once for each job, and keeps firing while a failed job runs again
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="a", name="digest", status="failed", failed="true", overdue="false"}'
        values: 1x10 stale
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="b", name="digest", status="failed", failed="true", overdue="false"}'
        values: 1x10 stale
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="a", name="digest", status="running", failed="true", overdue="false"}'
        values: _x11 1x8 stale
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="b", name="digest", status="running", failed="true", overdue="false"}'
        values: _x11 1x8 stale
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="a", name="invoice", status="retrying", failed="true", overdue="false"}'
        values: _x8 1x5 stale
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="b", name="invoice", status="retrying", failed="true", overdue="false"}'
        values: _x8 1x5 stale
    promql_expr_test:
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PawlJobFailed", name="digest"}', value: 1 }
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="PawlJobFailed", name="digest"}', value: 1 }
          - { labels: '{alertname="PawlJobFailed", name="invoice"}', value: 1 }
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - { labels: '{alertname="PawlJobFailed", name="digest"}', value: 1 }
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 24m
        exp_samples: []

  - name: a late, a stopped and a forgotten job each fire one alert, which ends
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="a", name="sync", status="late", failed="false", overdue="true"}'
        values: 1x10 stale
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="b", name="sync", status="late", failed="false", overdue="true"}'
        values: 1x10 stale
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="a", name="billing", status="stopped", failed="false", overdue="true"}'
        values: 1x10 stale
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="b", name="billing", status="stopped", failed="false", overdue="true"}'
        values: 1x10 stale
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="a", name="report", status="paused", failed="false", overdue="true"}'
        values: 1x10 stale
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="b", name="report", status="paused", failed="false", overdue="true"}'
        values: 1x10 stale
    promql_expr_test:
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PawlJobOverdue", name="sync"}', value: 1 }
          - { labels: '{alertname="PawlJobStopped", name="billing"}', value: 1 }
          - { labels: '{alertname="PawlJobPausedTooLong", name="report"}', value: 1 }
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []

  - name: PawlJobsUnnamed fires once, and ends
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - { series: 'pawl_store_jobs_unnamed{job="pawl", instance="a"}', values: 3x10 0x10 }
      - { series: 'pawl_store_jobs_unnamed{job="pawl", instance="b"}', values: 3x10 0x10 }
    promql_expr_test:
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PawlJobsUnnamed"}', value: 1 }
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []

  - name: PawlStoreRefusesWrites fires once, and ends
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - { series: 'pawl_store_writable{job="pawl", instance="a"}', values: 0x10 1x10 }
      - { series: 'pawl_store_writable{job="pawl", instance="b"}', values: 0x10 1x10 }
      - { series: 'pawl_store_up{job="pawl", instance="a"}', values: 1x21 }
      - { series: 'pawl_store_up{job="pawl", instance="b"}', values: 1x21 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PawlStoreRefusesWrites"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []

  - name: PawlStoreBehindFence fires once, and ends
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - { series: 'pawl_store_behind_locks{job="pawl", instance="a"}', values: 2x10 0x10 }
      - { series: 'pawl_store_behind_locks{job="pawl", instance="b"}', values: 2x10 0x10 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PawlStoreBehindFence"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []

  - name: PawlServerDown fires if a server stops responding
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x10 0x30 }
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="PawlServerDown"}', value: 1 }

  - name: PawlServerDown fires if the last server leaves service discovery
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x10 stale }
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="PawlServerDown"}', value: 1 }

  - name: a single rejected request fires nothing
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - {
          series: 'pawl_refused_total{job="pawl", instance="a", code="PAWL_ENGINE_UNAVAILABLE"}',
          values: 0x20 1x40,
        }
      - { series: 'pawl_refused_total{job="pawl", instance="a", code="PAWL_LIMIT"}', values: 0x20 1x40 }
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 40m
        exp_samples: []

  - name: PawlStoreUnavailable fires if the rejections last
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - {
          series: 'pawl_refused_total{job="pawl", instance="a", code="PAWL_ENGINE_UNAVAILABLE"}',
          values: 0x20 1+1x40,
        }
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="PawlStoreUnavailable"}', value: 1 }

  - name: PawlClientsRefused fires if the rejections last
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - { series: 'pawl_refused_total{job="pawl", instance="a", code="PAWL_LIMIT"}', values: 0x20 1+1x40 }
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="PawlClientsRefused"}', value: 1 }

  - name: PawlOnceOutcomeUnknown ignores failures that are retried within seconds, and fires for one that isn't
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - { series: 'pawl_once_runs{job="pawl", instance="a", state="unfinished"}', values: 2x20 }
      - { series: 'pawl_once_unknown_seconds{job="pawl", instance="a"}', values: 10x10 70+60x9 }
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS[1h]))
        eval_time: 11m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="PawlOnceOutcomeUnknown"}', value: 1 }

  - name: a failed scrape resolves no alert
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x9 0 1x10 }
      - { series: 'pawl_once_runs{job="pawl", instance="a", state="unfinished"}', values: 1x9 stale 1x10 }
      - { series: 'pawl_once_unknown_seconds{job="pawl", instance="a"}', values: 500x9 stale 500x10 }
      - { series: 'pawl_once_up{job="pawl", instance="a"}', values: 0x9 stale 0x10 }
      - series: 'pawl_store_job_needs_attention{job="pawl", instance="a", name="billing", status="stopped", failed="true", overdue="true"}'
        values: 1x9 stale 1x10
      - series: 'pawl_refused_total{job="pawl", instance="a", code="PAWL_ENGINE_UNAVAILABLE"}'
        values: 0+1x9 stale 11+1x10
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing"}[9m30s]))
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="PawlOnceOutcomeUnknown"}', value: 10 }
          - { labels: '{alertname="PawlOnceUnreadable"}', value: 10 }
          - { labels: '{alertname="PawlJobFailed"}', value: 10 }
          - { labels: '{alertname="PawlJobStopped"}', value: 10 }
          - { labels: '{alertname="PawlStoreUnavailable"}', value: 10 }

  - name: PawlOnceOutcomeUnknown fires once, and ends, even if the servers don't report the age
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - { series: 'pawl_once_runs{job="pawl", instance="a", state="unfinished"}', values: 1x10 0x10 }
      - { series: 'pawl_once_runs{job="pawl", instance="b", state="unfinished"}', values: 1x10 0x10 }
      - { series: 'pawl_once_runs{job="pawl", instance="a", state="running"}', values: 7x20 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PawlOnceOutcomeUnknown"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []

  - name: PawlOnceRunHangs fires once, and ends
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - { series: 'pawl_once_runs{job="pawl", instance="a", state="hanging"}', values: 1x10 0x10 }
      - { series: 'pawl_once_runs{job="pawl", instance="b", state="hanging"}', values: 1x10 0x10 }
      - { series: 'pawl_once_runs{job="pawl", instance="a", state="running"}', values: 7x20 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PawlOnceRunHangs"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []

  - name: PawlOnceUnreadable fires once, and ends
    interval: 1m
    input_series:
      - { series: 'up{job="pawl", instance="a"}', values: 1x60 }
      - { series: 'pawl_once_up{job="pawl", instance="a"}', values: 0x10 1x10 }
      - { series: 'pawl_once_up{job="pawl", instance="b"}', values: 0x10 1x10 }
      - { series: 'pawl_once_runs{job="pawl", instance="a", state="running"}', values: 7x20 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="PawlOnceUnreadable"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []
