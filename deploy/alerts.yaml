# Alert rules for Prometheus. Name the Prometheus job that reads /metrics "pawl": see docs/monitoring.md.
groups:
  - name: pawl
    rules:
      - alert: PawlServerDown
        expr: up{job="pawl"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The Pawl server {{ $labels.instance }} does not answer.
          description: Clients use the other servers. If there is no other server, nobody gets a lock, and each lease ends after its TTL.

      - alert: PawlStoreUnavailable
        expr: rate(pawl_refused_total{code="PAWL_ENGINE_UNAVAILABLE"}[5m]) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The Pawl server {{ $labels.instance }} cannot reach its store.
          description: Nobody gets a lock through this server. First check the store, then read the server's log.

      - alert: PawlCommitsSlow
        expr: histogram_quantile(0.99, rate(pawl_commit_seconds_bucket[5m])) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The slowest 1 % of commits at {{ $labels.instance }} take {{ $value | humanizeDuration }} or longer.
          description: Renewals of leases also need the store. If the store is too slow, clients lose their leases.

      - alert: PawlOrphansGivenBack
        expr: increase(pawl_orphans_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: The store had locks that no client knew about. {{ $labels.instance }} released these locks.
          description: >-
            Such locks exist only after a lost answer or a failover of the store. In the server's log, the event
            orphanGivenBack names the locks.

      - alert: PawlHoldersDie
        expr: increase(pawl_endings_total{reason="expired"}[15m]) > 10
        labels: { severity: warning }
        annotations:
          summary: Clients of {{ $labels.instance }} died or lost their connection while they held a lock or waited for a lock.
          description: After a client dies, its locks stay held until the TTL is over. If more than 10 such clients are normal for you, raise the limit in this rule.

      - alert: PawlClientsRefused
        expr: sum by (instance, code) (rate(pawl_refused_total{code=~"PAWL_LIMIT|PAWL_QUEUE_FULL|PAWL_UNAUTHENTICATED|PAWL_FORBIDDEN"}[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The Pawl server {{ $labels.instance }} refuses clients with the error {{ $labels.code }}.
          description: The page docs/reference/errors.md explains each error code.

  # All servers of a store report the same pawl_store_ gauges, so max() gives one alert. With several stores, give the
  # targets of each a label "store".
  - name: pawl-store
    rules:
      - alert: PawlStoreUnreadable
        expr: max by (job, store) (pawl_store_up) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No Pawl server can read the store.
          description: The alerts about locks and jobs cannot fire. The dashboard shows the error.

      - alert: PawlStoreRefusesWrites
        expr: max by (job, store) (pawl_store_writable) == 0 and max by (job, store) (pawl_store_up) == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The store can be read, but grants no lock.
          description: It may be full or read-only. The dashboard shows the error.

      - alert: PawlStoreBehindFence
        expr: max by (job, store) (pawl_store_behind_locks) > 0
        labels: { severity: critical }
        annotations:
          summary: "Locks whose writes are refused, because the store is behind a fence: {{ $value }}."
          description: This follows a restore, a move, or a copy of the data. Run "pawl token-floor --db STORE --from FENCED_DATABASE".

      - alert: PawlLockHeldTooLong
        expr: max by (job, store) (pawl_store_longest_hold_seconds) > 3600
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: A lock has been held for {{ $value | humanizeDuration }}.
          description: Its holder is alive, but may hang. An elected leader also counts, so raise the limit or remove this rule if you have one.

      - alert: PawlLockAwaitedTooLong
        expr: max by (job, store) (pawl_store_longest_wait_seconds) > 300
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: A client has waited {{ $value | humanizeDuration }} for a lock.
          description: The dashboard names the lock and its holder. A standby of an election also counts, so remove this rule if you have one.

      - alert: PawlLeasesLost
        expr: max by (job, store) (pawl_store_lost_leases) > 0
        labels: { severity: info }
        annotations:
          summary: "Leases lost in the last 15 minutes: {{ $value }}."
          description: Their holders' work may still be running. The dashboard names the holders, and shows whether a late write was refused.

      - alert: PawlJobFailed
        expr: max by (job, store) (pawl_store_jobs_failed) > 0
        labels: { severity: warning }
        annotations:
          summary: "Jobs whose last run failed or was lost: {{ $value }}."
          description: The command "pawl jobs" and the dashboard show the errors. The alert ends when the next run succeeds.

      - alert: PawlJobOverdue
        expr: max by (job, store) (pawl_store_jobs_overdue) > 0
        labels: { severity: warning }
        annotations:
          summary: "Jobs that have not succeeded within their overdueAfterMs: {{ $value }}."
          description: The command "pawl jobs" and the dashboard name them. Check that their scheduler runs. To forget a job that you have removed, use "pawl reset-job".
