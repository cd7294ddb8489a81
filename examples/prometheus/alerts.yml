# Rules for the metrics of metrics.mjs. List this file under `rule_files` in prometheus.yml.
# A process whose event loop is blocked serves no metrics, so keep your alert on `up == 0`.
groups:
  - name: ipc-mutex
    rules:
      # Choose a limit above your longest job.
      - alert: LockHeldTooLong
        expr: ipc_mutex_oldest_hold_seconds > 600
        annotations:
          summary: "{{ $labels.instance }} has held a lock for over 10 minutes"

      - alert: LockLost
        expr: increase(ipc_mutex_lost_holds_total[10m]) > 0
        annotations:
          summary: "{{ $labels.instance }} has lost a lock, so its work may have run unprotected"

      # Each process reads the last success from the store. A job without one counts from when it was first expected.
      # The ranges bridge restarts and outages of the store, and must be longer than the job's period.
      - alert: JobDidNotSucceed
        expr: |
          time() - (
            max by (job, id) (max_over_time(ipc_mutex_job_last_success_timestamp_seconds[14d]))
            or min by (job, id) (min_over_time(ipc_mutex_job_expected_since_timestamp_seconds[14d]))
          ) > max by (job, id) (ipc_mutex_job_max_age_seconds)
        annotations:
          summary: "job {{ $labels.id }} has not succeeded in time"

      - alert: NoLeader
        expr: max by (job, id) (ipc_mutex_leader) == 0
        for: 2m
        annotations:
          summary: "no process leads {{ $labels.id }}"
