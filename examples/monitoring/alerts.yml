# Alert rules for nodes that kvprom shows. A comment says why each waits as long as it does.
# A window has at least three minutes, so that it holds two samples with a scrape each minute. An
# alert waits longer than its window, or a single moment would raise it.
groups:
  - name: hessonite
    rules:
      # A job counts if its name says so, or if it has shown a node within a day.
      - alert: HessoniteTargetDown
        expr: >-
          up{job=~".*hessonite.*"} == 0
          or up == 0 and on (job) last_over_time(hessonite_view_version[1d])
        # Why this long: A restart takes less.
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
          description: >-
            `kvctl status` shows whether its nodes still answer the others. If not, start the
            process. If it is gone for good, run `kvctl drain HOST` under kvhost, or else
            `kvctl forget NODE`, and remove the target.

      - alert: HessoniteAllTargetsDown
        expr: >-
          max by (job) (up{job=~".*hessonite.*"}) == 0
          or max by (job) (up) == 0 and on (job) last_over_time(hessonite_view_version[1d])
        # Why this long: One scrape may fail.
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Prometheus can scrape no node of {{ $labels.job }}.
          description: >-
            No other alert can see this cluster now. If `kvctl status` answers, repair the scraping.
            Otherwise start the hosts.

      # Without any target, there is no series up that could be 0.
      - alert: HessoniteTargetsGone
        expr: >-
          max by (job) (last_over_time(hessonite_view_version[1d])) unless on (job) up
        # Why this long: A service discovery that restarts finds them again sooner. It covers a job
        # that has shown a node within a day.
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Prometheus finds no target of {{ $labels.job }} any more.
          description: >-
            No other alert can see this cluster now. If `kvctl status` answers, repair the service
            discovery. Otherwise start the hosts. If the job was renamed or the cluster is gone for
            good, silence this alert: it ends after a day.

      - alert: HessoniteNoQuorum
        expr: max by (job) (hessonite_quorum) == 0
        # Why this long: An election takes some seconds.
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: The voters of {{ $labels.job }} have no quorum; no slot is served.
          description: >-
            `kvctl status` names the voters that are missing. Start them, or repair the network.
            Only if a majority is gone for good, use `kvctl recover -dir DIR` as
            docs/tasks/operate.md describes it.

      - alert: HessoniteVoterDown
        expr: >-
          max by (job, voter) (hessonite_voter_up and on (job, instance, node) hessonite_quorum == 1)
          == 0
        # Why this long: A reboot takes less.
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Voter {{ $labels.voter }} of {{ $labels.job }} does not vote.
          description: >-
            `kvctl status` says why. Start it. If it is gone for good, run `kvctl drain HOST` under
            kvhost, or else `kvctl voters remove ID` and `kvctl voters add ID HOST:PORT`.

      - alert: HessoniteOneVoterShort
        expr: max by (job) (hessonite_voters_up) == floor(max by (job) (hessonite_voters > 1) / 2) + 1
        # Why this long: Hosts replace a vote by themselves after GoneAfter. A cluster with a single
        # voter does not count.
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: If one more voter of {{ $labels.job }} fails, no slot is served.
          description: >-
            Stop no other host. `kvctl voters` lists the voters. Start those that are missing, or
            bring their number to three or five with `kvctl voters add ID HOST:PORT`.

      - alert: HessoniteLeaderFlaps
        expr: max by (job) (increase(hessonite_leader_changes_total[15m])) > 6
        # Why this long: More than six changes in a quarter of an hour. A rolling restart of five
        # voters causes up to five.
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The voters of {{ $labels.job }} change their leader again and again.
          description: >-
            Each election can interrupt requests. `kvctl status -watch` shows which voter comes and
            goes. Look at its disk, its load and its network.

      - alert: HessoniteRequestsFail
        expr: >-
          sum by (job, instance, node, op) (rate(hessonite_request_errors_total{
            kind!~"not_found|conflict|moved|invalid|version_gone|canceled"}[3m]))
          / sum by (job, instance, node, op) (rate(hessonite_requests_total[3m])) > 0.05
        # Why this long: More than 5 % within three minutes. The errors of one failover are
        # forgotten sooner.
        for: 4m
        labels:
          severity: critical
        annotations:
          summary: >-
            At node {{ $labels.node }}, {{ $value | humanizePercentage }} of the {{ $labels.op }}s
            fail.
          description: >-
            `kvctl status` names the problem and its remedy. hessonite_request_errors_total has the
            kind of the errors, and the documentation of package kv explains it.

      # A tenth of the writes is slow, or writes begin and none ends, or the log is not confirmed.
      - alert: HessoniteWritersWait
        expr: >-
          histogram_quantile(0.9, sum without (op) (
            rate(hessonite_request_duration_seconds_bucket{op="write"}[3m]))) > 0.5
          or sum without (op) (
            rate(hessonite_requests_total{op="write"}[3m]) > 0
            and rate(hessonite_request_duration_seconds_count[3m]) == 0)
          or hessonite_lsn > hessonite_commit_lsn and changes(hessonite_commit_lsn[3m]) == 0
            and on (job, instance, node) hessonite_state{state="primary"} == 1
        # Why this long: Writes go on without a slow replica within seconds.
        for: 4m
        labels:
          severity: critical
        annotations:
          summary: Writes at node {{ $labels.node }} take more than half a second, or do not end.
          description: >-
            A write waits for every member in sync. `kvctl status` shows which one lags. kvhost
            works around one sick host by itself, so there look for several. Without kvhost, take
            a slow replica out with `kvctl detach NODE`, or run `kvctl handover PRIMARY`.

      - alert: HessoniteOverloaded
        expr: rate(hessonite_overload_refusals_total[3m]) > 0
        # Why this long: A burst is over sooner.
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} is overloaded ({{ $labels.cause }}).
          description: >-
            It turns requests away, and serves the others at its full rate. `kvctl status` says
            what cannot keep up. Put off bulk work, and see that callers pause before they try
            again. If the load is usual, the cluster needs faster disks or links, or more groups.

      # A sick member comes back for a try now and then.
      - alert: HessoniteMemberSick
        expr: max by (job, member, cause) (max_over_time(hessonite_member_sick[3m]))
        # Why this long: A reboot takes less, and so do most peaks of load.
        for: 7m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.member }} of {{ $labels.job }} is sick ({{ $labels.cause }}).
          description: >-
            The cause names its disk or its link, or its processors if it is starved. Its group
            goes on without it if it can, with one copy fewer in sync. `kvctl status` says what to
            check. It returns by itself once it keeps pace.

      - alert: HessoniteNodeFailed
        expr: hessonite_state{state="failed"} == 1
        # Why at once: The disk needs an operator, also where kvhost then reopens the node.
        labels:
          severity: critical
        annotations:
          summary: The storage of node {{ $labels.node }} has failed.
          description: >-
            It serves nothing. `kvctl status` says why. Repair the disk. kvhost then reopens the
            node; otherwise restart it. If another member has the data, `kvctl reset NODE` drops
            this copy instead.

      # The nodes of a host share a disk and a certificate, so these alerts are for the process.
      - alert: HessoniteDiskFull
        expr: max without (node) (hessonite_disk_full) == 1
        # Why at once: Writes are refused until there is space.
        labels:
          severity: critical
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full; it takes no writes.
          description: >-
            Free disk space, or delete keys. The node then goes on by itself. With still less
            space it refuses deletions too, and a replica fails. Under kvhost, members that have
            space serve meanwhile. Otherwise `kvctl handover PRIMARY -to NODE` lets one lead.

      - alert: HessoniteDiskSpaceLow
        expr: >-
          min without (node) (
            hessonite_disk_free_bytes and hessonite_disk_low == 1 and hessonite_disk_full == 0)
        # Why this long: A compaction takes space for a moment.
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B left.
          description: >-
            Writes are refused below 512 MiB. Free space, or enlarge the disk. `kvctl status` shows
            the space of all nodes. Under kvhost, add a larger host and run `kvctl drain HOST`.

      - alert: HessoniteDiskLow
        expr: >-
          min without (node) (
            predict_linear(hessonite_disk_free_bytes[6h], 24 * 3600) < 0
            and hessonite_disk_full == 0)
        # Why this long: Six hours of data tell a trend from a burst.
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} will be full within a day.
          description: >-
            That is the trend of six hours. Free space, or enlarge the disk, or add a host.
            `kvctl status` shows the space of all nodes.

      - alert: HessoniteCertificateExpiresSoon
        expr: >-
          min without (node) (hessonite_certificate_expiry_timestamp_seconds) - time()
          < 14 * 86400 >= 86400
        # Why this long: Two weeks ahead. Lower this limit and the next for short-lived
        # certificates.
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: >-
            The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
          description: >-
            Renew it, or its authority if that ends first. TLSFiles are read again without a
            restart, and `kvctl status` then stops warning. If not, the log says why the new files
            were refused.

      - alert: HessoniteCertificateExpires
        expr: >-
          min without (node) (hessonite_certificate_expiry_timestamp_seconds) - time()
          < 86400
        # Why this long: One day ahead.
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The certificate of {{ $labels.instance }} expires within a day, or has expired.
          description: >-
            Other nodes refuse new connections from then on. Renew it now, or its authority if that
            ends first. Check with `kvctl status`.

      - alert: HessoniteWrongClock
        expr: >-
          max without (node) (
            abs(hessonite_clock_offset_seconds) >= 1 and hessonite_clock_dispute_seconds == 0)
        # Why this long: A time service corrects a clock sooner after a start.
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The clock of {{ $labels.instance }} is wrong by {{ $value | humanizeDuration }}.
          description: >-
            The store goes by the other hosts' clocks, but your own code and TLS do not. Check the
            time service (NTP) of that machine. `kvctl status` shows all wrong clocks.

      - alert: HessoniteClocksDisagree
        expr: max without (node, instance) (hessonite_clock_dispute_seconds) > 0
        # Why this long: The third voter of a cluster that starts is up by then.
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The voters' clocks differ by {{ $value | humanizeDuration }}.
          description: >-
            No majority decides. Beyond three seconds the time is unknown: nothing expires, and
            locks, jobs and writes with an expiry wait. `kvctl status` names the hosts. Correct the
            wrong clock, or start the voter that is down.

      - alert: HessoniteFencedPrimary
        expr: hessonite_state{state="fenced"} == 1
        # Why this long: A failover, an election or a hand-over takes seconds.
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Primary {{ $labels.node }} has no lease; its slots are not served.
          description: >-
            `kvctl status` shows whether the voters have a leader. If not, start voters or repair
            their network. Otherwise see whether this node reaches them, and whether its process is
            overloaded. It serves again as soon as it has a lease.

      - alert: HessoniteGroupWithoutPrimary
        expr: >-
          sum by (job, group, group_name) (
            hessonite_group_info
            * on (job, instance, node) group_left ()
            sum by (job, instance, node) (hessonite_state{state=~"primary|draining"})
          ) == 0
        # Why this long: A failover takes seconds, also if the primary's process is gone.
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            No node that can be scraped leads group {{ $labels.group_name }} ({{ $labels.group }}).
          description: >-
            `kvctl status` shows its members. With ManualFailover, run `kvctl failover NODE` for one
            that is in sync. Otherwise bring one back that was in sync. If none can return,
            `kvctl failover NODE -force` says what may be lost, and asks.

      # Standalone nodes have no voters. They, and hosts that want one copy, are alone on purpose.
      - alert: HessoniteNoReplica
        expr: >-
          hessonite_replicas == 0 and hessonite_slots > 0
          and on (job) hessonite_voters
          unless hessonite_placement_copies == 1
        # Why this long: The replicas of a new group need time to start.
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Primary {{ $labels.node }} has the only copy of its data.
          description: >-
            Start another node, and run `kvctl replicate NODE PRIMARY`. Under kvhost, add a host;
            `kvctl plan` says why no copy is made.

      - alert: HessoniteNoInSyncReplica
        expr: >-
          hessonite_replicas > 0 and hessonite_replicas_in_sync == 0
          unless hessonite_placement_copies == 1
        # Why this long: A replica on disk is back seconds after a restart. A replica in memory
        # copies everything: with much data, let this alert wait longer.
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Primary {{ $labels.node }} has replicas, and none is in sync.
          description: >-
            Do not restart it: nobody can take over without a loss. `kvctl status` shows which
            replicas sync and which have to be started. `kvctl status -wait insync` returns when
            they are back.

      # The target of a move is one copy more than is wanted, and may take its time.
      - alert: HessoniteReplicaOutOfSync
        expr: >-
          hessonite_replica_in_sync == 0
          unless on (job, instance, node) hessonite_placement_groups_lacking_copies == 0
          unless on (job, instance, node, replica) hessonite_replica_sidelined{cause="far"}
        # Why this long: A full sync of much data takes that long.
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            Replica {{ $labels.replica }} of {{ $labels.node }} has not been in sync for a quarter
            of an hour.
          description: >-
            `kvctl status` shows its state and its sync. If it is linked and does not catch up, look
            at its disk. If it is sidelined, the report names the cause. If it is gone for good,
            run `kvctl forget NODE`.

      - alert: HessoniteCopiesLacking
        expr: min by (job) (hessonite_placement_groups_lacking_copies) > 0
        # Why this long: GoneAfter, and the time for a new copy.
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Groups of {{ $labels.job }} have fewer copies than are wanted.
          description: >-
            `kvctl plan` says what the hosts wait for. Add a host, or free space, or end a pause:
            `kvctl resume`.

      - alert: HessoniteStuckSync
        expr: >-
          hessonite_master_sync_in_progress == 1
          and increase(hessonite_master_sync_perc[5m]) < 0.1
        # Why this long: Less than 0.1 per cent in five minutes. An install shows no progress, but
        # ends or fails within a minute.
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The sync of node {{ $labels.node }} has stood still for five minutes.
          description: >-
            `kvctl status -watch` shows the sync, and hessonite_sync_phase its phase. Receiving:
            look for failed attempts in the node's log. Catching up: raise SyncBytesPerSecond.
            Installing: the disk is slow. The data that the node had is untouched.

      - alert: HessoniteSyncFails
        expr: >-
          increase(hessonite_sync_attempts_total{outcome="failed"}[10m]) > 20
          unless on (job, instance, node) hessonite_state{state=~"following|primary|unassigned"} == 1
        # Why this long: More than twenty attempts in ten minutes, and the node still attempts. A
        # primary that is gone causes twelve a minute.
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} fails again and again to catch up with its primary.
          description: >-
            `kvctl status` and the node's log say why. If it is full, free space or raise MaxMemory.
            A wrong peer, cluster or version needs another configuration. After time-outs, check the
            network and the primary.

      # A node whose last sync was complete has been detached. Hosts try again by themselves.
      - alert: HessoniteReplicaGaveUp
        expr: >-
          hessonite_state{state="unassigned"} == 1
          and on (job, instance, node)
            increase(hessonite_sync_attempts_total{outcome="failed"}[30m]) > 0
          unless on (job, instance, node)
            (hessonite_master_sync_perc == 100 or hessonite_placement_copies)
        # Why this long: SyncPatience has already passed.
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} gave up its sync, and replicates nobody.
          description: >-
            It got no byte for SyncPatience, and keeps what it held before. Repair the cause that
            its log names, then run `kvctl replicate NODE PRIMARY`.

      - alert: HessoniteLinkDown
        expr: hessonite_link_up == 0
        # Why this long: LinkTimeout, and a few attempts with pauses of RetryMax.
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Replica {{ $labels.node }} has no link to its primary.
          description: >-
            It keeps dialling. `kvctl status` shows whether the primary runs. If so, check the
            network and the certificates between the two.

      # 8388608 is half of the default of LogBytes. Change it with that.
      - alert: HessoniteReplicaLag
        expr: >-
          (hessonite_replica_lag_seconds > 10 or hessonite_replica_lag_bytes > 8388608)
          unless on (job, replica)
            label_replace(hessonite_master_sync_in_progress == 1, "replica", "$1", "node", "(.*)")
        # Why this long: More than twice LagTimeout, or half of the default of LogBytes. Syncing
        # replicas do not count.
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            Replica {{ $labels.replica }} of {{ $labels.node }} lags ({{ $value | humanize }}
            seconds, or bytes).
          description: >-
            Writers wait for it while it is in sync. Look at its disk, its load and its network.
            `kvctl status -watch` shows whether it catches up.

      - alert: HessoniteWritersSlowed
        expr: hessonite_write_limit_bytes_per_second > 0
        # Why this long: A sync that needs it should have ended by then.
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            A sync has slowed writers at {{ $labels.node }} to {{ $value | humanize1024 }}B/s for a
            quarter of an hour.
          description: >-
            `kvctl status` shows which replica syncs. Look at its disk and at SyncBytesPerSecond. To
            put the sync off, run `kvctl pause` under kvhost, or else `kvctl detach NODE`.

      - alert: HessoniteStateFlaps
        expr: increase(hessonite_flaps_total[15m]) > 8
        # Why this long: More than eight losses of a link or a lease in a quarter of an hour.
        # Hand-overs and restarts do not count.
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} loses its link or its lease again and again.
          description: >-
            The process, its disk or the network pauses for longer than LinkTimeout or the lease.
            Repair that, or raise these times on all nodes. `kvctl status` names a host that is
            sick. Without kvhost, run `kvctl handover PRIMARY` if that is the primary.

      - alert: HessoniteDroppedTail
        expr: increase(hessonite_dropped_tail_records_total[15m]) > 0
        # Why at once: It has already happened.
        labels:
          severity: warning
        annotations:
          summary: >-
            Node {{ $labels.node }} dropped about {{ $value | printf "%.0f" }} records that a
            failover had left behind.
          description: >-
            They were unconfirmed or AckLocal writes, or a forced failover has lost them. Tell the
            owners of the data. `kvctl status` shows whether the group is whole again.

      - alert: HessoniteStuckIntent
        expr: hessonite_transaction_oldest_intent_seconds > 10
        # Why this long: Even a failover beside a busy host takes less.
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            An unfinished transaction has blocked keys on node {{ $labels.node }} for
            {{ $value | humanizeDuration }}.
          description: >-
            It ends by itself once this node reaches the primary of the transaction's home slot, and
            both take writes. `kvctl status` names that slot, and says what is missing.

      - alert: HessoniteArchiveLate
        expr: >-
          min by (job) (hessonite_archive_age_seconds)
          > max by (job) (hessonite_archive_warn_after_seconds)
        # Why this long: The archive's own WarnAfter has already passed.
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            The continuous backup of {{ $labels.job }} has made no good cut for
            {{ $value | humanizeDuration }}.
          description: >-
            A restore would lose all that was written since. `kvctl status` shows why the last
            attempt has failed. See that the archive's store is there and has space.

      - alert: HessoniteArchiveTrouble
        expr: max by (job) (hessonite_archive_trouble) == 1
        # Why this long: It has already happened. Repaired damage counts for an hour.
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The continuous backup of {{ $labels.job }} cannot be relied on.
          description: >-
            Files were lost or damaged, or a check, a drill, a merge or the removal of old cuts
            fails. `kvctl status` says which. Look at the archive's store.

      # Every host shows the same figures of a queue.
      - alert: HessoniteJobsFail
        expr: max by (job, queue) (hessonite_queue_failing_jobs) > 0
        # Why this long: About ten attempts with the default backoff. Raise the limit for a busy
        # queue in which some job is always being retried.
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'The queue {{ $labels.queue }} has jobs that keep failing: {{ $value }}.'
          description: >-
            `kvctl jobs list -failing QUEUE` shows their errors. `kvctl jobs pause QUEUE` keeps them
            from using up their tries. After the repair, resume the queue, and run them with
            `kvctl jobs run -all -failing QUEUE`.

      # Old dead jobs may stay, so it counts those above the lowest number of the last day. A queue
      # that was not scraped the day before counts from zero.
      - alert: HessoniteJobsDie
        expr: >-
          max by (job, queue) (hessonite_queue_jobs{state="dead"})
          > min by (job, queue) (min_over_time(hessonite_queue_jobs{state="dead"}[1d]))
          or max by (job, queue) (hessonite_queue_jobs{state="dead"}) > 0
          unless on (job, queue) last_over_time(hessonite_queue_jobs{state="dead"}[1d] offset 1d)
        # Why this long: The hosts are scraped at different times. It ends after a day, or when the
        # jobs are retried or deleted.
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Jobs of the queue {{ $labels.queue }} have died. It has {{ $value }} dead in all.
          description: >-
            A dead job runs no more. `kvctl jobs list -state dead QUEUE` shows the errors. After the
            repair, run `kvctl jobs retry -all QUEUE`, or else `kvctl jobs delete -all QUEUE`.

      - alert: HessoniteJobsIncompatible
        expr: max by (job, queue) (hessonite_queue_incompatible_jobs) > 0
        # Why this long: A producer may be deployed shortly before its consumers.
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: 'The queue {{ $labels.queue }} has jobs with unknown fields: {{ $value }}.'
          description: >-
            They wait, usually after a rollback. `kvctl status` names the fields. Deploy a consumer
            that knows them. If the jobs may run without them, list them in kvqueue.Options.Dropped.

      - alert: HessoniteJobsOverdue
        expr: max by (job, queue) (hessonite_queue_overdue_jobs) > 0
        # Why this long: A call without a context may still return. A queue whose jobs need over an
        # hour sets its own Timeout.
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The queue {{ $labels.queue }} has overdue jobs: {{ $value }}.'
          description: >-
            A handler still runs after the queue's Timeout, or after an hour if it has none.
            `kvctl jobs list -state running QUEUE` shows the jobs. Restart the host that names such
            a job in its log.

      - alert: HessoniteQueuePaused
        expr: max by (job, queue) (hessonite_queue_paused) == 1
        # Why this long: An operator has paused it on purpose, and may have forgotten it.
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The queue {{ $labels.queue }} is paused, so none of its jobs starts.
          description: If its jobs may run again, end the pause with `kvctl jobs resume QUEUE`.

      - alert: HessoniteQueueUnserved
        expr: >-
          max by (job, queue) (hessonite_queue_oldest_due_seconds) > 0
          and max by (job, queue) (hessonite_queue_consumers) == 0
          and max by (job, queue) (hessonite_queue_paused) == 0
        # Why this long: A deployment takes less. A consumer that was killed while idle counts for
        # up to five more minutes.
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            The queue {{ $labels.queue }} has no consumer, and a job has been due for
            {{ $value | humanizeDuration }}.
          description: >-
            See that a host calls Work on it. `kvctl jobs list -limit 10 QUEUE` shows what waits. If
            the queue is no longer used, remove its jobs with `kvctl jobs cancel -all QUEUE`.

      - alert: HessoniteMigrationFails
        expr: max by (job, table, migration) (hessonite_migration_failing) == 1
        # Why this long: About ten attempts. The service keeps running meanwhile.
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The migration {{ $labels.migration }} of the table {{ $labels.table }} fails.
          description: >-
            `kvctl status` shows the error and the record. Correct the record, or deploy a release
            that mends the migration. It then goes on by itself. If the status says that it
            waits for a decision, run `kvctl migration repeat` or `accept`.

      - alert: HessoniteMigrationWaits
        expr: max by (job, table, migration) (hessonite_migration_waiting{reason!="migration"}) == 1
        # Why this long: A rolling update takes less.
        for: 3h
        labels:
          severity: warning
        annotations:
          summary: The migration {{ $labels.migration }} of the table {{ $labels.table }} waits.
          description: >-
            `kvctl status` says for what. Usually a host or a worker still runs an old program.

      - alert: HessoniteExpiryLag
        expr: hessonite_expiry_lag_seconds > 300 and hessonite_can_write == 1
        # Why this long: Five minutes late. Purges are spread over time.
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            Node {{ $labels.node }} purges expired entries late, by {{ $value | humanizeDuration }}.
          description: >-
            Such entries take space. The primary is overloaded, or its disk is slow.
            `kvctl handover PRIMARY` lets another member do the work.

      - alert: HessoniteViewBehind
        expr: hessonite_view_version < on (job) group_left () max by (job) (hessonite_view_version)
        # Why this long: Voters announce a new view within a heartbeat. Two scrapes may see it
        # change.
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} has an older view of the cluster than others.
          description: >-
            It does not reach the voters. `kvctl status -addr ADDRESS` with its own address shows
            whom it reaches. Check its network and its certificate.
