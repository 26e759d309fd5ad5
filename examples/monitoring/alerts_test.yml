# promtool test rules alerts_test.yml: that each alert fires when it is to, not before its time, and not when all is well.
rule_files:
  - alerts.yml
evaluation_interval: 15s
tests:
  # All is well: a primary and a caught-up replica, with writes, a failover half an hour ago;
  # and a node that stands by.
  - interval: 15s
    input_series:
      - {series: 'hessonite_state{job="h", instance="a", node="n1", state="primary"}', values: '1x300'}
      - {series: 'hessonite_state{job="h", instance="a", node="n1", state="fenced"}', values: '0x300'}
      - {series: 'hessonite_state{job="h", instance="a", node="n1", state="failed"}', values: '0x300'}
      - {series: 'hessonite_state{job="h", instance="a", node="n1", state="draining"}', values: '0x300'}
      - {series: 'hessonite_state{job="h", instance="b", node="n2", state="primary"}', values: '0x300'}
      - {series: 'hessonite_state{job="h", instance="b", node="n2", state="draining"}', values: '0x300'}
      - {series: 'hessonite_state{job="h", instance="b", node="n2", state="following"}', values: '1x300'}
      - {series: 'hessonite_state{job="h", instance="c", node="n3", state="unassigned"}', values: '1x300'}
      - {series: 'hessonite_states_entered_total{job="h", instance="a", node="n1", state="fenced"}', values: '1x10 2x290'}
      - {series: 'hessonite_states_entered_total{job="h", instance="b", node="n2", state="stale"}', values: '1x10 3x290'}
      - {series: 'hessonite_sync_attempts_total{job="h", instance="b", node="n2", outcome="failed"}', values: '0x10 8x290'}
      - {series: 'hessonite_sync_attempts_total{job="h", instance="c", node="n3", outcome="failed"}', values: '0x300'}
      - {series: 'hessonite_group_info{job="h", instance="a", node="n1", group="g", group_name="orders"}', values: '1x300'}
      - {series: 'hessonite_group_info{job="h", instance="b", node="n2", group="g", group_name="orders"}', values: '1x300'}
      - {series: 'hessonite_replicas{job="h", instance="a", node="n1"}', values: '1x300'}
      - {series: 'hessonite_replicas_in_sync{job="h", instance="a", node="n1"}', values: '1x300'}
      - {series: 'hessonite_replica_in_sync{job="h", instance="a", node="n1", replica="n2"}', values: '1x300'}
      - {series: 'hessonite_replica_lag_seconds{job="h", instance="a", node="n1", replica="n2"}', values: '0x300'}
      - {series: 'hessonite_replica_lag_bytes{job="h", instance="a", node="n1", replica="n2"}', values: '4096x300'}
      - {series: 'hessonite_lsn{job="h", instance="a", node="n1"}', values: '100+100x300'}
      - {series: 'hessonite_commit_lsn{job="h", instance="a", node="n1"}', values: '90+100x300'}
      - {series: 'hessonite_link_up{job="h", instance="b", node="n2"}', values: '1x300'}
      - {series: 'hessonite_master_sync_in_progress{job="h", instance="b", node="n2"}', values: '0x300'}
      - {series: 'hessonite_master_sync_perc{job="h", instance="b", node="n2"}', values: '100x300'}
      - {series: 'hessonite_expiry_lag_seconds{job="h", instance="a", node="n1"}', values: '1x300'}
      - {series: 'hessonite_dropped_tail_records_total{job="h", instance="b", node="n2"}', values: '7x300'}
      - {series: 'hessonite_view_version{job="h", instance="a", node="n1"}', values: '9x300'}
      - {series: 'hessonite_view_version{job="h", instance="b", node="n2"}', values: '9x300'}
      - {series: 'up{job="h"}', values: '1x300'}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 1m, exp_samples: []}
      - {expr: 'count(ALERTS)', eval_time: 10m, exp_samples: []}
      - {expr: 'count(ALERTS)', eval_time: 70m, exp_samples: []}

  # The storage fails: no waiting; and what the alert says, in full.
  - interval: 15s
    input_series:
      - {series: 'hessonite_state{job="h", instance="a", node="n1", state="failed"}', values: '0 0 1x20'}
    alert_rule_test:
      - {eval_time: 15s, alertname: HessoniteNodeFailed, exp_alerts: []}
      - eval_time: 30s
        alertname: HessoniteNodeFailed
        exp_alerts:
          - exp_labels: {severity: critical, job: h, instance: a, node: n1, state: failed}
            exp_annotations:
              summary: The storage of node n1 has failed.
              description: >-
                It serves nothing. `kvctl status` says why. Repair the disk.
                kvhost then reopens the node; otherwise restart it.
                If another member has the data, `kvctl reset NODE` drops this copy instead.

  # The disk is nearly full: no waiting. Another one will be within a day, and says so when that has lasted for an hour.
  - interval: 1m
    input_series:
      - {series: 'hessonite_disk_full{job="h", instance="a", node="n1"}', values: '0x60 1x600'}
      - {series: 'hessonite_disk_free_bytes{job="h", instance="a", node="n1"}', values: '400000000x660'}
      - {series: 'hessonite_disk_full{job="h", instance="b", node="n2"}', values: '0x660'}
      - {series: 'hessonite_disk_free_bytes{job="h", instance="b", node="n2"}', values: '100000000000-100000000x660'}
      - {series: 'hessonite_disk_full{job="h", instance="c", node="n3"}', values: '0x660'}
      - {series: 'hessonite_disk_free_bytes{job="h", instance="c", node="n3"}', values: '100000000000-10000000x660'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 59m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 10h
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteDiskFull", alertstate="firing", severity="critical", job="h", instance="a"}', value: 1}
          - {labels: 'ALERTS{alertname="HessoniteDiskLow", alertstate="firing", severity="warning", job="h", instance="b"}', value: 1}

  # The quorum is lost: the primary is fenced. A lease that is lost for a moment is none.
  - interval: 15s
    input_series:
      - {series: 'hessonite_state{job="h", instance="a", node="n1", state="fenced"}', values: '1 0x20 1x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 2m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 5m45s, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteFencedPrimary", alertstate="firing", severity="critical", job="h", instance="a", node="n1", state="fenced"}', value: 1}

  # The primary's process is gone, and nobody takes over. The other group has a primary that drains for a moment.
  - interval: 15s
    input_series:
      - {series: 'hessonite_group_info{job="h", instance="a", node="n1", group="g", group_name="orders"}', values: '1x20 stale'}
      - {series: 'hessonite_state{job="h", instance="a", node="n1", state="primary"}', values: '1x20 stale'}
      - {series: 'hessonite_state{job="h", instance="a", node="n1", state="draining"}', values: '0x20 stale'}
      - {series: 'hessonite_group_info{job="h", instance="b", node="n2", group="g", group_name="orders"}', values: '1x60'}
      - {series: 'hessonite_state{job="h", instance="b", node="n2", state="primary"}', values: '0x60'}
      - {series: 'hessonite_state{job="h", instance="b", node="n2", state="draining"}', values: '0x60'}
      - {series: 'hessonite_group_info{job="h", instance="c", node="n3", group="k", group_name="users"}', values: '1x60'}
      - {series: 'hessonite_state{job="h", instance="c", node="n3", state="primary"}', values: '1x20 0x40'}
      - {series: 'hessonite_state{job="h", instance="c", node="n3", state="draining"}', values: '0x20 1x40'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 5m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 6m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 6m30s
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteGroupWithoutPrimary", alertstate="firing", severity="critical", job="h", group="g", group_name="orders"}', value: 1}

  # No replica is in sync: the replica restarts at first, and later stays away. A node without replicas is nobody's concern.
  - interval: 15s
    input_series:
      - {series: 'hessonite_replicas{job="h", instance="a", node="n1"}', values: '2x200'}
      - {series: 'hessonite_replicas_in_sync{job="h", instance="a", node="n1"}', values: '1 0 0 1x20 0x180'}
      - {series: 'hessonite_replica_in_sync{job="h", instance="a", node="n1", replica="n2"}', values: '1 0 0 1x20 0x180'}
      - {series: 'hessonite_replicas{job="h", instance="z", node="single"}', values: '0x200'}
      - {series: 'hessonite_replicas_in_sync{job="h", instance="z", node="single"}', values: '0x200'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 30s, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 5m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteNoInSyncReplica", alertstate="firing", severity="critical", job="h", instance="a", node="n1"}', value: 1}
      - expr: 'ALERTS{alertstate="firing", alertname="HessoniteReplicaOutOfSync"}'
        eval_time: 22m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteReplicaOutOfSync", alertstate="firing", severity="warning", job="h", instance="a", node="n1", replica="n2"}', value: 1}

  # n2 is sick, and gets a try now and then. n3 is only far, and n4 is sick for two minutes.
  - interval: 15s
    input_series:
      - {series: 'hessonite_member_sick{job="h", instance="a", node="n1", member="n2", cause="slow_disk"}', values: '1x10 stale 1x100'}
      - {series: 'hessonite_member_sick{job="h", instance="c", node="n3", member="n2", cause="slow_disk"}', values: '1x10 stale 1x100'}
      - {series: 'hessonite_member_sick{job="h", instance="a", node="n1", member="n4", cause="starved"}', values: '1x8 stale'}
      - {series: 'hessonite_replica_in_sync{job="h", instance="a", node="n1", replica="n3"}', values: '0x110'}
      - {series: 'hessonite_replica_sidelined{job="h", instance="a", node="n1", replica="n3", cause="far"}', values: '1x110'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: 'count_over_time(ALERTS{alertstate="firing"}[20m]) > bool 0'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HessoniteMemberSick", alertstate="firing", severity="warning", job="h", member="n2", cause="slow_disk"}', value: 1}

  # Syncs: n2's stops in the middle; n3's goes on, slowly; n4 begins another one right after one; n5 catches up for ever.
  - interval: 15s
    input_series:
      - {series: 'hessonite_master_sync_in_progress{job="h", instance="b", node="n2"}', values: '1x80'}
      - {series: 'hessonite_master_sync_perc{job="h", instance="b", node="n2"}', values: '0+2x20 40x60'}
      - {series: 'hessonite_master_sync_in_progress{job="h", instance="c", node="n3"}', values: '1x80'}
      - {series: 'hessonite_master_sync_perc{job="h", instance="c", node="n3"}', values: '0+0.1x80'}
      - {series: 'hessonite_master_sync_in_progress{job="h", instance="d", node="n4"}', values: '0x20 1x60'}
      - {series: 'hessonite_master_sync_perc{job="h", instance="d", node="n4"}', values: '100x20 0+1x60'}
      - {series: 'hessonite_master_sync_in_progress{job="h", instance="e", node="n5"}', values: '1x80'}
      - {series: 'hessonite_master_sync_perc{job="h", instance="e", node="n5"}', values: '99.9x80'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1m30s, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 9m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteStuckSync", alertstate="firing", severity="warning", job="h", instance="e", node="n5"}', value: 1}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 15m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteStuckSync", alertstate="firing", severity="warning", job="h", instance="b", node="n2"}', value: 1}
          - {labels: 'ALERTS{alertname="HessoniteStuckSync", alertstate="firing", severity="warning", job="h", instance="e", node="n5"}', value: 1}

  # Attempts fail again and again; n3 has given up after a few.
  - interval: 15s
    input_series:
      - {series: 'hessonite_sync_attempts_total{job="h", instance="b", node="n2", outcome="failed"}', values: '0x20 0+3x40'}
      - {series: 'hessonite_sync_attempts_total{job="h", instance="c", node="n3", outcome="failed"}', values: '0x20 0+1x6 6x34'}
      - {series: 'hessonite_state{job="h", instance="c", node="n3", state="unassigned"}', values: '1x20 0x6 1x34'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 5m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 7m15s, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 12m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteSyncFails", alertstate="firing", severity="warning", job="h", instance="b", node="n2", outcome="failed"}', value: 1}
          - {labels: 'ALERTS{alertname="HessoniteReplicaGaveUp", alertstate="firing", severity="warning", job="h", instance="c", node="n3", state="unassigned"}', value: 1}

  # A link that is down for good, and one that comes back.
  - interval: 15s
    input_series:
      - {series: 'hessonite_link_up{job="h", instance="b", node="n2"}', values: '1x20 0x20'}
      - {series: 'hessonite_link_up{job="h", instance="c", node="n3"}', values: '1x20 0 0 1x18'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 6m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 6m30s
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteLinkDown", alertstate="firing", severity="warning", job="h", instance="b", node="n2"}', value: 1}

  # n2 hangs: it lags by time, and cannot be scraped. n3 is slow: it acknowledges, and lags by bytes. n4 syncs, which is no lag.
  - interval: 15s
    input_series:
      - {series: 'hessonite_replica_lag_seconds{job="h", instance="a", node="n1", replica="n2"}', values: '0x20 0+15x20'}
      - {series: 'hessonite_replica_lag_bytes{job="h", instance="a", node="n1", replica="n2"}', values: '0x20 512x20'}
      - {series: 'hessonite_replica_lag_seconds{job="h", instance="a", node="n1", replica="n3"}', values: '0.01x40'}
      - {series: 'hessonite_replica_lag_bytes{job="h", instance="a", node="n1", replica="n3"}', values: '0x20 12000000x20'}
      - {series: 'hessonite_replica_lag_seconds{job="h", instance="a", node="n1", replica="n4"}', values: '0+15x40'}
      - {series: 'hessonite_replica_lag_bytes{job="h", instance="a", node="n1", replica="n4"}', values: '12000000x40'}
      - {series: 'hessonite_master_sync_in_progress{job="h", instance="b", node="n2"}', values: '0x20 stale'}
      - {series: 'hessonite_master_sync_in_progress{job="h", instance="c", node="n3"}', values: '0x40'}
      - {series: 'hessonite_master_sync_in_progress{job="h", instance="d", node="n4"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 6m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteReplicaLag", alertstate="firing", severity="warning", job="h", instance="a", node="n1", replica="n2"}', value: 1}
          - {labels: 'ALERTS{alertname="HessoniteReplicaLag", alertstate="firing", severity="warning", job="h", instance="a", node="n1", replica="n3"}', value: 1}

  # Writers wait at n1. At n2, a replica that has heard of no newer commit point, nobody does; nor at n3, where nobody writes.
  - interval: 15s
    input_series:
      - {series: 'hessonite_lsn{job="h", instance="a", node="n1"}', values: '0+10x20 210x40'}
      - {series: 'hessonite_commit_lsn{job="h", instance="a", node="n1"}', values: '0+10x20 200x40'}
      - {series: 'hessonite_state{job="h", instance="a", node="n1", state="primary"}', values: '1x60'}
      - {series: 'hessonite_lsn{job="h", instance="b", node="n2"}', values: '210x40'}
      - {series: 'hessonite_commit_lsn{job="h", instance="b", node="n2"}', values: '200x40'}
      - {series: 'hessonite_state{job="h", instance="b", node="n2", state="primary"}', values: '0x40'}
      - {series: 'hessonite_lsn{job="h", instance="c", node="n3"}', values: '50x40'}
      - {series: 'hessonite_commit_lsn{job="h", instance="c", node="n3"}', values: '50x40'}
      - {series: 'hessonite_state{job="h", instance="c", node="n3", state="primary"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 5m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 6m15s, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 13m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteWritersWait", alertstate="firing", severity="critical", job="h", instance="a", node="n1"}', value: 1}

  # Writers are slowed down for one long sync, and for a short one.
  - interval: 15s
    input_series:
      - {series: 'hessonite_write_limit_bytes_per_second{job="h", instance="a", node="n1"}', values: '_x10 1048576x70'}
      - {series: 'hessonite_write_limit_bytes_per_second{job="h", instance="b", node="n2"}', values: '_x10 1048576x20 _x50'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 15m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 19m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteWritersSlowed", alertstate="firing", severity="warning", job="h", instance="a", node="n1"}', value: 1}

  # An overload that lasts, and a burst of half a minute.
  - interval: 15s
    input_series:
      - {series: 'hessonite_overload_refusals_total{job="h", instance="a", node="n1", cause="disk"}', values: '0x4 0+100x40'}
      - {series: 'hessonite_overload_refusals_total{job="h", instance="b", node="n2", cause="link"}', values: '0x4 100 200x40'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 7m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteOverloaded", alertstate="firing", severity="warning", job="h", instance="a", node="n1", cause="disk"}', value: 1}

  # A link that flaps, faster than it is scraped: the gauges show nothing of it.
  - interval: 15s
    input_series:
      - {series: 'hessonite_flaps_total{job="h", instance="b", node="n2"}', values: '0x20 0+1x40'}
      - {series: 'hessonite_link_up{job="h", instance="b", node="n2"}', values: '1x60'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 5m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 7m45s, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 12m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteStateFlaps", alertstate="firing", severity="warning", job="h", instance="b", node="n2"}', value: 1}

  # A dropped tail, late expiry, and a view that stands still.
  - interval: 15s
    input_series:
      - {series: 'hessonite_dropped_tail_records_total{job="h", instance="a", node="n1"}', values: '0x20 3x60'}
      - {series: 'hessonite_expiry_lag_seconds{job="h", instance="b", node="n2"}', values: '0x20 0+15x80'}
      - {series: 'hessonite_can_write{job="h", instance="b", node="n2"}', values: '1x100'}
      - {series: 'hessonite_view_version{job="h", instance="c", node="n3"}', values: '5x20 6x80'}
      - {series: 'hessonite_view_version{job="h", instance="d", node="n4"}', values: '5x100'}
      - {series: 'up{job="h"}', values: '1x300'}
      - {series: 'hessonite_view_version{job="another", instance="e", node="n1"}', values: '80x100'}
      - {series: 'up{job="another"}', values: '1x300'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 5m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing", alertname="HessoniteViewBehind"}', eval_time: 6m30s, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing", alertname="HessoniteExpiryLag"}', eval_time: 19m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteDroppedTail", alertstate="firing", severity="warning", job="h", instance="a", node="n1"}', value: 1}
          - {labels: 'ALERTS{alertname="HessoniteViewBehind", alertstate="firing", severity="warning", job="h", instance="d", node="n4"}', value: 1}
      - expr: 'ALERTS{alertstate="firing", alertname="HessoniteExpiryLag"}'
        eval_time: 22m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteExpiryLag", alertstate="firing", severity="warning", job="h", instance="b", node="n2"}', value: 1}

  # An intent waits for a slow failover. A later one stays.
  - interval: 15s
    input_series:
      - {series: 'hessonite_transaction_oldest_intent_seconds{node="n2"}', values: '0 15 30 45 0x3 5+15x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1m15s, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 3m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 4m30s
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteStuckIntent", alertstate="firing", severity="critical", node="n2"}', value: 1}

  # One host hears nothing of the archive. After 20 minutes the cuts stop, and after 40 they go on.
  - interval: 15s
    input_series:
      - {series: 'hessonite_archive_age_seconds{job="h", node="n1"}', values: '0+15x170'}
      - {series: 'hessonite_archive_age_seconds{job="h", node="n2"}', values: '5x79 5+15x79 5x10'}
      - {series: 'hessonite_archive_warn_after_seconds{job="h", node="n1"}', values: '600x170'}
      - {series: 'hessonite_archive_warn_after_seconds{job="h", node="n2"}', values: '600x170'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 30m, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 32m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteArchiveLate", alertstate="firing", severity="warning", job="h"}', value: 1}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 42m, exp_samples: []}

  # The archive has trouble from the fifth minute to the tenth. One host hears nothing of it.
  - interval: 15s
    input_series:
      - {series: 'hessonite_archive_trouble{job="h", node="n1"}', values: '0x60'}
      - {series: 'hessonite_archive_trouble{job="h", node="n2"}', values: '0x19 1x19 0x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 5m30s, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 7m
        exp_samples:
          - {labels: 'ALERTS{alertname="HessoniteArchiveTrouble", alertstate="firing", severity="warning", job="h"}', value: 1}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 12m, exp_samples: []}

  # The only target of a job with any name goes down. Jobs without nodes do not count.
  - interval: 15s
    input_series:
      - {series: 'up{job="shop"}', values: '1x3 0x400'}
      - {series: 'hessonite_view_version{job="shop"}', values: '1x3 stale'}
      - {series: 'up{job="mail"}', values: '0x400'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 1m30s
        exp_samples: []
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="HessoniteTargetDown"}', value: 1}
          - {labels: '{alertname="HessoniteAllTargetsDown"}', value: 1}

  # All targets of one job vanish from the service discovery. Another job loses one of two.
  - interval: 1m
    input_series:
      - {series: 'up{job="shop", instance="a"}', values: '1x3 stale'}
      - {series: 'hessonite_view_version{job="shop", instance="a"}', values: '1x3 stale'}
      - {series: 'up{job="desk", instance="a"}', values: '1x3 stale'}
      - {series: 'hessonite_view_version{job="desk", instance="a"}', values: '1x3 stale'}
      - {series: 'up{job="desk", instance="b"}', values: '1x60'}
      - {series: 'up{job="mail"}', values: '1x3 stale'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 5m, exp_samples: []}
      - expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})'
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="HessoniteTargetsGone", job="shop"}', value: 1}

  # The same alerts fire with a scrape every 15 seconds and each minute. A failover, a burst and a
  # busy primary raise none.
  - interval: 15s
    input_series:
      - {series: 'hessonite_requests_total{node="fails", op="write"}', values: '0+100x80'}
      - {series: 'hessonite_request_errors_total{node="fails", op="write", kind="full"}', values: '0+50x80'}
      - {series: 'hessonite_requests_total{node="failover", op="write"}', values: '0+100x80'}
      - {series: 'hessonite_request_errors_total{node="failover", op="write", kind="unconfirmed"}', values: '0x20 90x80'}
      - {series: 'hessonite_overload_refusals_total{node="overloaded"}', values: '0+100x80'}
      - {series: 'hessonite_overload_refusals_total{node="burst"}', values: '0x20 100x80'}
      - {series: 'hessonite_request_duration_seconds_bucket{node="slow", op="write", le="0.5"}', values: '0+10x80'}
      - {series: 'hessonite_request_duration_seconds_bucket{node="slow", op="write", le="1"}', values: '0+100x80'}
      - {series: 'hessonite_request_duration_seconds_bucket{node="slow", op="write", le="+Inf"}', values: '0+100x80'}
      - {series: 'hessonite_requests_total{node="hangs", op="write"}', values: '0+100x80'}
      - {series: 'hessonite_request_duration_seconds_count{node="hangs", op="write"}', values: '7x80'}
      - {series: 'hessonite_lsn{node="busy"}', values: '100+100x80'}
      - {series: 'hessonite_commit_lsn{node="busy"}', values: '90+100x80'}
      - {series: 'hessonite_state{node="busy", state="primary"}', values: '1x80'}
      - {series: 'hessonite_member_sick{node="busy", member="sick", cause="slow_disk"}', values: '1x80'}
    promql_expr_test:
      - expr: 'count by (alertname, node) (count_over_time(ALERTS{alertstate="firing"}[20m]))'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HessoniteRequestsFail", node="fails"}', value: 1}
          - {labels: '{alertname="HessoniteOverloaded", node="overloaded"}', value: 1}
          - {labels: '{alertname="HessoniteWritersWait", node="slow"}', value: 1}
          - {labels: '{alertname="HessoniteWritersWait", node="hangs"}', value: 1}
          - {labels: '{alertname="HessoniteMemberSick"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'hessonite_requests_total{node="fails", op="write"}', values: '0+100x20'}
      - {series: 'hessonite_request_errors_total{node="fails", op="write", kind="full"}', values: '0+50x20'}
      - {series: 'hessonite_requests_total{node="failover", op="write"}', values: '0+100x20'}
      - {series: 'hessonite_request_errors_total{node="failover", op="write", kind="unconfirmed"}', values: '0x5 90x20'}
      - {series: 'hessonite_overload_refusals_total{node="overloaded"}', values: '0+100x20'}
      - {series: 'hessonite_overload_refusals_total{node="burst"}', values: '0x5 100x20'}
      - {series: 'hessonite_request_duration_seconds_bucket{node="slow", op="write", le="0.5"}', values: '0+10x20'}
      - {series: 'hessonite_request_duration_seconds_bucket{node="slow", op="write", le="1"}', values: '0+100x20'}
      - {series: 'hessonite_request_duration_seconds_bucket{node="slow", op="write", le="+Inf"}', values: '0+100x20'}
      - {series: 'hessonite_requests_total{node="hangs", op="write"}', values: '0+100x20'}
      - {series: 'hessonite_request_duration_seconds_count{node="hangs", op="write"}', values: '7x20'}
      - {series: 'hessonite_lsn{node="busy"}', values: '100+100x20'}
      - {series: 'hessonite_commit_lsn{node="busy"}', values: '90+100x20'}
      - {series: 'hessonite_state{node="busy", state="primary"}', values: '1x20'}
      - {series: 'hessonite_member_sick{node="busy", member="sick", cause="slow_disk"}', values: '1x20'}
    promql_expr_test:
      - expr: 'count by (alertname, node) (count_over_time(ALERTS{alertstate="firing"}[20m]))'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HessoniteRequestsFail", node="fails"}', value: 1}
          - {labels: '{alertname="HessoniteOverloaded", node="overloaded"}', value: 1}
          - {labels: '{alertname="HessoniteWritersWait", node="slow"}', value: 1}
          - {labels: '{alertname="HessoniteWritersWait", node="hangs"}', value: 1}
          - {labels: '{alertname="HessoniteMemberSick"}', value: 1}

  # One target has never answered.
  - interval: 15s
    input_series:
      - {series: 'up{job="hessonite", instance="a"}', values: '0x20'}
      - {series: 'up{job="hessonite", instance="b"}', values: '1x20'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 1m30s
        exp_samples: []
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="HessoniteTargetDown"}', value: 1}

  # One of three voters goes, then another. Four of five, and one of one, are enough.
  - interval: 15s
    input_series:
      - {series: 'hessonite_quorum{job="h"}', values: '1x80 0x20'}
      - {series: 'hessonite_voters{job="h"}', values: '3x100'}
      - {series: 'hessonite_voters_up{job="h"}', values: '2x80 1x20'}
      - {series: 'hessonite_voter_up{job="h", voter="c"}', values: '0x100'}
      - {series: 'hessonite_voters{job="five"}', values: '5x100'}
      - {series: 'hessonite_voters_up{job="five"}', values: '4x100'}
      - {series: 'hessonite_voters{job="one"}', values: '1x100'}
      - {series: 'hessonite_voters_up{job="one"}', values: '1x100'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 4m
        exp_samples: []
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="HessoniteVoterDown"}', value: 1}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="HessoniteVoterDown"}', value: 1}
          - {labels: '{alertname="HessoniteOneVoterShort"}', value: 1}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 21m
        exp_samples:
          - {labels: '{alertname="HessoniteNoQuorum"}', value: 1}

  # A rolling restart of five voters, and later elections without end.
  - interval: 15s
    input_series:
      - {series: 'hessonite_leader_changes_total{job="h"}', values: '0x60 0+1x5 5x80 5+1x40'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 25m
        exp_samples: []
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="HessoniteLeaderFlaps"}', value: 1}

  # Misses are no failures. A failover passes; a full store does not.
  - interval: 15s
    input_series:
      - {series: 'hessonite_requests_total{op="write"}', values: '0+100x80'}
      - {series: 'hessonite_request_errors_total{op="write", kind="not_found"}', values: '0+50x80'}
      - {series: 'hessonite_request_errors_total{op="write", kind="unconfirmed"}', values: '0x10 50x70'}
      - {series: 'hessonite_request_errors_total{op="write", kind="full"}', values: '0x40 0+10x40'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 3m15s
        exp_samples: []
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="HessoniteRequestsFail"}', value: 1}

  # The two nodes of a host raise one alert for their disk.
  - interval: 15s
    input_series:
      - {series: 'hessonite_disk_free_bytes{node="a"}', values: '900000000x40'}
      - {series: 'hessonite_disk_low{node="a"}', values: '1x40'}
      - {series: 'hessonite_disk_full{node="a"}', values: '0x40'}
      - {series: 'hessonite_disk_free_bytes{node="a#2"}', values: '900000000x40'}
      - {series: 'hessonite_disk_low{node="a#2"}', values: '1x40'}
      - {series: 'hessonite_disk_full{node="a#2"}', values: '0x40'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 4m
        exp_samples: []
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="HessoniteDiskSpaceLow"}', value: 1}

  # A clock is an hour behind. Later two voters' clocks disagree, and the offset counts for nothing.
  - interval: 15s
    input_series:
      - {series: 'hessonite_clock_offset_seconds{node="a"}', values: '0x3 -3600x20'}
      - {series: 'hessonite_clock_dispute_seconds{node="a"}', values: '0x11 3600x12'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 90s
        exp_samples: []
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 150s
        exp_samples:
          - {labels: '{alertname="HessoniteWrongClock"}', value: 1}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HessoniteClocksDisagree"}', value: 1}

  # A certificate has 26 hours left, and is renewed after three.
  - interval: 15s
    input_series:
      - {series: 'hessonite_certificate_expiry_timestamp_seconds{node="a"}', values: '93600x720 9000000x20'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 59m
        exp_samples: []
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="HessoniteCertificateExpiresSoon"}', value: 1}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 150m
        exp_samples:
          - {labels: '{alertname="HessoniteCertificateExpires"}', value: 1}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 182m
        exp_samples: []

  # A primary is alone, though three copies are wanted. A standalone node does not count.
  - interval: 15s
    input_series:
      - {series: 'hessonite_replicas{job="h"}', values: '0x130'}
      - {series: 'hessonite_slots{job="h"}', values: '16384x130'}
      - {series: 'hessonite_voters{job="h"}', values: '3x130'}
      - {series: 'hessonite_placement_copies{job="h"}', values: '3x130'}
      - {series: 'hessonite_placement_groups_lacking_copies{job="h"}', values: '1x130'}
      - {series: 'hessonite_replicas{job="alone"}', values: '0x130'}
      - {series: 'hessonite_slots{job="alone"}', values: '16384x130'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 9m
        exp_samples: []
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="HessoniteNoReplica"}', value: 1}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="HessoniteNoReplica"}', value: 1}
          - {labels: '{alertname="HessoniteCopiesLacking"}', value: 1}

  # After failed attempts, the move to a#2 was withdrawn, and n2 caught up and was detached.
  - interval: 15s
    input_series:
      - {series: 'hessonite_state{node="a#2", state="unassigned"}', values: '0x3 1x40'}
      - {series: 'hessonite_sync_attempts_total{node="a#2", outcome="failed"}', values: '0 30x40'}
      - {series: 'hessonite_state{node="n2", state="unassigned"}', values: '0x3 1x40'}
      - {series: 'hessonite_sync_attempts_total{node="n2", outcome="failed"}', values: '0 30x40'}
      - {series: 'hessonite_placement_copies{node="a#2"}', values: '3x40'}
      - {series: 'hessonite_master_sync_perc{node="n2"}', values: '100x40'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: []

  # Two hosts show jobs that fail for 20 minutes, and one that hangs for ten. A few retries do not
  # count.
  - interval: 1m
    input_series:
      - {series: 'hessonite_queue_failing_jobs{node="a", queue="mails"}', values: '24x20 0x10'}
      - {series: 'hessonite_queue_failing_jobs{node="b", queue="mails"}', values: '24x20 0x10'}
      - {series: 'hessonite_queue_failing_jobs{node="a", queue="flaky"}', values: '1x9 0 2x9 0x10'}
      - {series: 'hessonite_queue_overdue_jobs{node="a", queue="pdfs"}', values: '1x10 0x20'}
    promql_expr_test:
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 4m
        exp_samples: []
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="HessoniteJobsOverdue", queue="pdfs"}', value: 1}
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="HessoniteJobsFail", queue="mails"}', value: 1}
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 22m
        exp_samples: []

  # A death counts for a day, or until the job is retried. So does one before the first scrape.
  - interval: 5m
    input_series:
      - {series: 'hessonite_queue_jobs{node="a", queue="mails", state="dead"}', values: '7x299 8x12 7x12 9x300'}
      - {series: 'hessonite_queue_jobs{node="a", queue="sound", state="dead"}', values: '0x625'}
    promql_expr_test:
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HessoniteJobsDie", queue="mails"}', value: 1}
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 24h30m
        exp_samples: []
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 25h30m
        exp_samples:
          - {labels: '{alertname="HessoniteJobsDie", queue="mails"}', value: 1}
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 26h30m
        exp_samples: []
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 50h
        exp_samples:
          - {labels: '{alertname="HessoniteJobsDie", queue="mails"}', value: 1}
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 52h
        exp_samples: []

  # The consumers of pdfs follow their producer after 20 minutes. Those of refunds never do.
  - interval: 1m
    input_series:
      - {series: 'hessonite_queue_incompatible_jobs{node="a", queue="pdfs"}', values: '3x20 0x20'}
      - {series: 'hessonite_queue_incompatible_jobs{node="a", queue="refunds"}', values: '1x40'}
    promql_expr_test:
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 19m
        exp_samples: []
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="HessoniteJobsIncompatible", queue="refunds"}', value: 1}

  # Jobs are due without a consumer. That is no fault in a paused queue, nor if none is due.
  - interval: 1m
    input_series:
      - {series: 'hessonite_queue_oldest_due_seconds{node="a", queue="mails"}', values: '60+60x70'}
      - {series: 'hessonite_queue_consumers{node="a", queue="mails"}', values: '0x10 1x60'}
      - {series: 'hessonite_queue_paused{node="a", queue="mails"}', values: '0x70'}
      - {series: 'hessonite_queue_oldest_due_seconds{node="a", queue="held"}', values: '60+60x70'}
      - {series: 'hessonite_queue_consumers{node="a", queue="held"}', values: '0x70'}
      - {series: 'hessonite_queue_paused{node="a", queue="held"}', values: '1x65 0x5'}
      - {series: 'hessonite_queue_oldest_due_seconds{node="a", queue="empty"}', values: '0x70'}
      - {series: 'hessonite_queue_consumers{node="a", queue="empty"}', values: '0x70'}
      - {series: 'hessonite_queue_paused{node="a", queue="empty"}', values: '0x70'}
    promql_expr_test:
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 4m
        exp_samples: []
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="HessoniteQueueUnserved", queue="mails"}', value: 1}
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 59m
        exp_samples: []
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 61m
        exp_samples:
          - {labels: '{alertname="HessoniteQueuePaused", queue="held"}', value: 1}
      - expr: 'count by (alertname, queue) (ALERTS{alertstate="firing"})'
        eval_time: 67m
        exp_samples: []

  # A migration that only waits for the one before it needs nobody.
  - interval: 1m
    input_series:
      - {series: 'hessonite_migration_failing{node="a", table="t", migration="fill"}', values: '1x10 0x190'}
      - {series: 'hessonite_migration_waiting{node="a", table="t", migration="next", reason="migration"}', values: '1x200'}
      - {series: 'hessonite_migration_waiting{node="a", table="u", migration="split", reason="program", host="b"}', values: '1x200'}
    promql_expr_test:
      - expr: 'count by (alertname, migration) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="HessoniteMigrationFails", migration="fill"}', value: 1}
      - expr: 'count by (alertname, migration) (ALERTS{alertstate="firing"})'
        eval_time: 179m
        exp_samples: []
      - expr: 'count by (alertname, migration) (ALERTS{alertstate="firing"})'
        eval_time: 181m
        exp_samples:
          - {labels: '{alertname="HessoniteMigrationWaits", migration="split"}', value: 1}
