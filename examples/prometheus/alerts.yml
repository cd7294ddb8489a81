# Rules for the metrics of ipc-mutex/prometheus. List this file under `rule_files` in prometheus.yml.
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

      - alert: JobIsLate
        expr: max by (job, id) (ipc_mutex_job_health{health="overdue"}) == 1
        annotations:
          summary: "job {{ $labels.id }} is overdue"

      - alert: JobFailed
        expr: max by (job, id) (ipc_mutex_job_health{health="failing"}) == 1
        annotations:
          summary: "the last run of job {{ $labels.id }} has failed"

      # With clusterMetrics(), one instance shows each health that one of its workers reads.
      - alert: JobHasNoStatus
        expr: |
          min by (job, id) (ipc_mutex_job_health{health="unknown"}) == 1
          unless on (job, id) ipc_mutex_job_health{health!="unknown"} == 1
        for: 5m
        annotations:
          summary: "job {{ $labels.id }} has no schedule, or no instance can read its status"

      - alert: JobSkippedRuns
        expr: time() - max by (job, id) (max_over_time(ipc_mutex_job_last_skip_timestamp_seconds[10m])) < 600
        annotations:
          summary: "job {{ $labels.id }} has skipped runs; the log names their times"

      # For jobs of once(). These two rules carry their own last value through restarts, so a period may exceed the ranges and the retention.
      - record: id:ipc_mutex_job_last_success_timestamp_seconds:max
        expr: |
          max by (job, id) (
            max_over_time(ipc_mutex_job_last_success_timestamp_seconds[14d])
            or last_over_time(id:ipc_mutex_job_last_success_timestamp_seconds:max[14d]) < time()
          ) and on (job, id) ipc_mutex_job_max_age_seconds
      - record: id:ipc_mutex_job_expected_since_timestamp_seconds:min
        expr: |
          min by (job, id) (
            min_over_time(ipc_mutex_job_expected_since_timestamp_seconds[14d])
            or last_over_time(id:ipc_mutex_job_expected_since_timestamp_seconds:min[14d])
          ) and on (job, id) ipc_mutex_job_max_age_seconds

      # A job without a success counts from when it was first expected.
      - alert: JobDidNotSucceed
        expr: |
          time() - (id:ipc_mutex_job_last_success_timestamp_seconds:max or id:ipc_mutex_job_expected_since_timestamp_seconds:min)
          > max by (job, id) (ipc_mutex_job_max_age_seconds)
        annotations:
          summary: "job {{ $labels.id }} has not succeeded in time"

      - alert: NoLeader
        expr: max by (job, id) (ipc_mutex_leader) == 0
        for: 2m
        annotations:
          summary: "no process leads {{ $labels.id }}"

      # The alerts above end with the last process. Silence this one for 14 days when you retire a whole service.
      - alert: NoWorker
        expr: |
          count by (job) (
            count_over_time(ipc_mutex_job_health[14d])
            or count_over_time(ipc_mutex_job_max_age_seconds[14d])
            or count_over_time(ipc_mutex_leader[14d])
          ) unless on (job) ipc_mutex_oldest_hold_seconds
        for: 5m
        annotations:
          summary: "no process of {{ $labels.job }} is left to run its jobs and leaders"
