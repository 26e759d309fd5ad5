package kvprom

import (
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/replica"
)

func isReplica(s *kv.Status) bool { return s.Role == replica.RoleReplica }

const ofReplica = "on a replica"

var linkFamilies = []family{
	{Definition{Topic: "Link of a replica", Name: "hessonite_link_up", Type: Gauge, Only: ofReplica,
		Help: "1 if the replica's link to its primary is up, 0 if it is not."},
		when(isReplica, func(s *kv.Status) float64 { return bit(s.Link.Up) })},
	{Definition{Topic: "Link of a replica", Name: "hessonite_link_last_io_timestamp_seconds",
		Type: Gauge, Only: ofReplica + " that has heard from a primary at least once",
		Help: "When the replica last received anything from its primary, in seconds since 1970."},
		when(func(s *kv.Status) bool { return isReplica(s) && !s.Link.LastIO.IsZero() },
			func(s *kv.Status) float64 { return timestamp(s.Link.LastIO) })},
	{Definition{Topic: "Link of a replica", Name: "hessonite_link_down_since_timestamp_seconds",
		Type: Gauge, Only: ofReplica + " whose link has gone down and is still down",
		Help: "When the replica's link to its primary went down, in seconds since 1970."},
		when(func(s *kv.Status) bool { return isReplica(s) && !s.Link.Up && !s.Link.DownSince.IsZero() },
			func(s *kv.Status) float64 { return timestamp(s.Link.DownSince) })},
}

func syncing(s *kv.Status) bool { return s.State == replica.Joining || s.State == replica.Resyncing }

func synced(s *kv.Status) bool { return !s.Sync.Started.IsZero() }

// sinceIO returns how long ago something of the sync last arrived. It is never negative, even if
// the clock was set back.
func sinceIO(s *kv.Status) float64 { return max(time.Since(s.Sync.LastIO).Seconds(), 0) }

const (
	ofSync  = "once a sync has begun"
	ofTotal = "once a sync has begun, if the value is known"
)

var syncFamilies = []family{
	{Definition{Topic: "Sync of a replica", Name: "hessonite_master_sync_in_progress", Type: Gauge,
		Help: "1 while the node is in the state Joining or Resyncing, else 0."},
		always(func(s *kv.Status) float64 { return bit(syncing(s)) })},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_master_sync_total_bytes", Type: Gauge, Only: ofTotal,
		Help: "Total size in bytes of the current or last sync. The value is an estimate until " +
			"the sync is done."},
		known(synced, func(s *kv.Status) float64 { return float64(s.Sync.TotalBytes) })},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_master_sync_read_bytes", Type: Gauge, Only: ofSync,
		Help: "Bytes received in the current or last sync. If an attempt continues the work of " +
			"earlier attempts, their bytes are included."},
		when(synced, func(s *kv.Status) float64 { return float64(s.Sync.ReadBytes) })},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_master_sync_left_bytes", Type: Gauge, Only: ofTotal,
		Help: "Bytes that the current or last sync has yet to receive. The value is 0 when the " +
			"sync is done."},
		known(synced, func(s *kv.Status) float64 { return float64(s.Sync.LeftBytes) })},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_master_sync_perc", Type: Gauge, Only: ofSync,
		Help: "Progress of the current or last sync, from 0 to 100 percent. The value never " +
			"decreases during a sync, and reaches 100 exactly when the sync is done."},
		when(synced, func(s *kv.Status) float64 { return s.Sync.Percent })},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_master_sync_last_io_seconds_ago", Type: Gauge, Only: ofSync,
		Help: "Time since the last activity of the current or last sync. Both the arrival of " +
			"data and the start of an attempt count as activity."},
		when(synced, sinceIO)},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_sync_total_entries", Type: Gauge, Only: ofTotal,
		Help: "Total number of entries in the current or last sync. The value is an estimate " +
			"until the sync is done."},
		known(synced, func(s *kv.Status) float64 { return float64(s.Sync.TotalEntries) })},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_sync_read_entries", Type: Gauge, Only: ofSync,
		Help: "Entries received in the current or last sync."},
		when(synced, func(s *kv.Status) float64 { return float64(s.Sync.ReadEntries) })},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_sync_bytes_per_second", Type: Gauge, Only: ofSync,
		Help: "Transfer rate of the current or last sync, measured over its most recent seconds."},
		when(synced, func(s *kv.Status) float64 { return s.Sync.BytesPerSecond })},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_sync_eta_seconds", Type: Gauge, Only: ofTotal,
		Help: "Estimated time until the current sync is done, at its current rate. The value is " +
			"0 when the sync is done."},
		known(synced, func(s *kv.Status) float64 { return s.Sync.ETA.Seconds() })},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_sync_started_timestamp_seconds", Type: Gauge, Only: ofSync,
		Help: "When the first attempt of the current or last sync began, in seconds since 1970."},
		when(synced, func(s *kv.Status) float64 { return timestamp(s.Sync.Started) })},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_sync_phase", Type: Gauge, Labels: []string{"phase"},
		Help: "1 for the phase of the current sync attempt, and 0 for the other phases. Only a " +
			"node in the state Joining or Resyncing has a phase."},
		func(s *kv.Status, put put) {
			for _, p := range phases {
				put(bit(s.Phase == p), phaseLabel(p))
			}
		}},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_sync_kind", Type: Gauge, Labels: []string{"kind"}, Only: ofSync,
		Help: "1 for the kind of the current or last sync, and 0 for the other kinds. From " +
			"lightest to heaviest, the kinds are log, delta and full. A sync has the heaviest " +
			"kind that any of its shards needs. All values are 0 until the kind is known."},
		func(s *kv.Status, put put) {
			if !synced(s) {
				return
			}
			for _, k := range []string{"log", "delta", "full"} {
				put(bit(s.Sync.Kind == k), k)
			}
		}},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_sync_attempts_total", Type: Counter, Labels: []string{"outcome"},
		Help: "Attempts that this node has made as a replica to catch up with its primary. The " +
			"label outcome is done or failed."},
		func(s *kv.Status, put put) {
			put(float64(s.SyncsDone), "done")
			put(float64(s.SyncsFailed), "failed")
		}},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_install_pause_seconds", Type: Gauge,
		Help: "How long reads were paused when the node last replaced its data with newly synced " +
			"data. The value is 0 if the node has never done so."},
		always(func(s *kv.Status) float64 { return s.InstallPause.Seconds() })},
	{Definition{Topic: "Sync of a replica", Name: "hessonite_dropped_tail_records_total", Type: Counter,
		Help: "Records that a sync removed from this node because a failover had dropped them " +
			"from the group's log."},
		always(func(s *kv.Status) float64 { return float64(s.DroppedTail) })},
}

// leads reports whether the node knows its replicas. A Fenced node does if it has led before.
func leads(s *kv.Status) bool {
	return s.State == replica.Primary || s.State == replica.Draining || len(s.Replicas) > 0
}

const (
	ofPrimary = "on a primary. A primary in the state Fenced exports the metric only if it has " +
		"served before"
	ofLinked = "on a primary, for each connected replica"
)

// count counts the replicas of a primary for which ok returns true.
func count(ok func(r *kv.ReplicaStatus) bool) func(*kv.Status, put) {
	return when(leads, func(s *kv.Status) (n float64) {
		for i := range s.Replicas {
			n += bit(ok(&s.Replicas[i]))
		}
		return n
	})
}

// each has one value for each replica of a primary. With linkedOnly it leaves out replicas that are
// not linked, because it is not known how far those are.
func each(linkedOnly bool, value func(r *kv.ReplicaStatus) float64) func(*kv.Status, put) {
	return func(s *kv.Status, put put) {
		for i := range s.Replicas {
			if r := &s.Replicas[i]; r.Linked || !linkedOnly {
				put(value(r), r.ID)
			}
		}
	}
}

var replicaFamilies = []family{
	{Definition{Topic: "Replicas of a primary", Name: "hessonite_replicas", Type: Gauge, Only: ofPrimary,
		Help: "Replicas in the group."},
		count(func(*kv.ReplicaStatus) bool { return true })},
	{Definition{Topic: "Replicas of a primary", Name: "hessonite_replicas_linked", Type: Gauge, Only: ofPrimary,
		Help: "Replicas that are connected to this primary."},
		count(func(r *kv.ReplicaStatus) bool { return r.Linked })},
	{Definition{Topic: "Replicas of a primary", Name: "hessonite_replicas_in_sync", Type: Gauge, Only: ofPrimary,
		Help: "Replicas that are in sync. Writes wait for these replicas, so each of them can " +
			"take over without losing an acknowledged write."},
		count(func(r *kv.ReplicaStatus) bool { return r.InSync })},
	{Definition{Topic: "Replicas of a primary", Name: "hessonite_replica_linked", Type: Gauge, Labels: []string{"replica"}, Only: ofPrimary,
		Help: "1 if the replica is connected to this primary, else 0."},
		each(false, func(r *kv.ReplicaStatus) float64 { return bit(r.Linked) })},
	{Definition{Topic: "Replicas of a primary", Name: "hessonite_replica_in_sync", Type: Gauge, Labels: []string{"replica"}, Only: ofPrimary,
		Help: "1 if the replica is in the in-sync set, else 0."},
		each(false, func(r *kv.ReplicaStatus) float64 { return bit(r.InSync) })},
	{Definition{Topic: "Replicas of a primary", Name: "hessonite_replica_lsn", Type: Gauge, Labels: []string{"replica"}, Only: ofLinked,
		Help: "Position up to which the replica has acknowledged the log."},
		each(true, func(r *kv.ReplicaStatus) float64 { return float64(r.LSN) })},
	{Definition{Topic: "Replicas of a primary", Name: "hessonite_replica_lag_records", Type: Gauge, Labels: []string{"replica"}, Only: ofLinked,
		Help: "Records of the log that the replica has yet to acknowledge."},
		each(true, func(r *kv.ReplicaStatus) float64 { return float64(r.Lag) })},
	{Definition{Topic: "Replicas of a primary", Name: "hessonite_replica_lag_bytes", Type: Gauge, Labels: []string{"replica"}, Only: ofLinked,
		Help: "Bytes of the log that the replica has yet to acknowledge. Only the part of the " +
			"log that the primary still holds is counted, so the value never exceeds " +
			"hessonite_log_bytes."},
		each(true, func(r *kv.ReplicaStatus) float64 { return float64(r.LagBytes) })},
	{Definition{Topic: "Replicas of a primary", Name: "hessonite_replica_lag_seconds", Type: Gauge, Labels: []string{"replica"}, Only: ofLinked,
		Help: "Time since the replica's last acknowledgement, or since the replica connected if " +
			"it has acknowledged nothing yet. The value is 0 unless the replica is behind. A " +
			"replica that is syncing counts as behind."},
		each(true, func(r *kv.ReplicaStatus) float64 { return max(r.LagTime.Seconds(), 0) })},
	{Definition{Topic: "Replicas of a primary", Name: "hessonite_sync_rounds_total", Type: Counter, Labels: []string{"kind"},
		Help: "Sync rounds that this node has served as primary. In one round, a replica says " +
			"what data it has, and the primary sends what is missing. The label kind is log, " +
			"delta or full, as in hessonite_sync_kind."},
		func(s *kv.Status, put put) {
			put(float64(s.SyncsLog), "log")
			put(float64(s.SyncsDelta), "delta")
			put(float64(s.SyncsFull), "full")
		}},
	{Definition{Topic: "Replicas of a primary", Name: "hessonite_write_limit_bytes_per_second",
		Type: Gauge, Only: "while the primary throttles writers",
		Help: "Rate to which the primary throttles writers so that a replica's sync can finish."},
		when(func(s *kv.Status) bool { return s.WriteRate > 0 }, func(s *kv.Status) float64 { return float64(s.WriteRate) })},
}
