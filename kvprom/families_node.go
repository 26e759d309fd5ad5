package kvprom

import (
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/replica"
)

// states and phases are those of the table of states, in its order.
var states, phases = rows()

func rows() (states []replica.State, phases []replica.Phase) {
	for i, r := range replica.Rows() {
		if i == 0 || states[len(states)-1] != r.State {
			states = append(states, r.State)
		}
		if r.State == replica.Joining { // it has all phases
			phases = append(phases, r.Phase)
		}
	}
	return states, phases
}

func stateLabel(s replica.State) string { return strings.ToLower(s.String()) }

// phaseLabel returns the label of a phase: "catching_up" for CatchingUp.
func phaseLabel(p replica.Phase) string {
	var b strings.Builder
	for i, r := range p.String() {
		if i > 0 && 'A' <= r && r <= 'Z' {
			b.WriteByte('_')
		}
		b.WriteRune(r)
	}
	return strings.ToLower(b.String())
}

var stateFamilies = []family{
	{Definition{Topic: "State", Name: "hessonite_state", Type: Gauge, Labels: []string{"state"},
		Help: "1 for the node's current state, and 0 for every other state."},
		func(s *kv.Status, put put) {
			for _, st := range states {
				put(bit(s.State == st), stateLabel(st))
			}
		}},
	{Definition{Topic: "State", Name: "hessonite_state_entered_timestamp_seconds", Type: Gauge,
		Help: "When the node entered its current state, in seconds since 1970."},
		always(func(s *kv.Status) float64 { return timestamp(s.Since) })},
	{Definition{Topic: "State", Name: "hessonite_states_entered_total", Type: Counter,
		Labels: []string{"state"},
		Help: "How often the node has entered this state from a different state. A state is " +
			"counted even if the node leaves it before the next scrape."},
		func(s *kv.Status, put put) {
			for _, st := range states {
				put(float64(s.Entered[st]), stateLabel(st))
			}
		}},
	{Definition{Topic: "State", Name: "hessonite_transitions_total", Type: Counter,
		Help: "Transitions of the node's state machine, including transitions that stay in the " +
			"same state."},
		always(func(s *kv.Status) float64 { return float64(s.Transitions) })},
	{Definition{Topic: "State", Name: "hessonite_flaps_total", Type: Counter,
		Help: "Interruptions of this node. One is counted when the node's lease expires, or when " +
			"the node loses its link and then reconnects to the same primary. Hand-overs and " +
			"restarts do not count."},
		always(func(s *kv.Status) float64 { return float64(s.Flaps) })},
	{Definition{Topic: "State", Name: "hessonite_can_read", Type: Gauge,
		Help: "1 if the node can answer reads of its slots at the default consistency, else 0."},
		always(func(s *kv.Status) float64 { return bit(s.CanRead) })},
	{Definition{Topic: "State", Name: "hessonite_can_write", Type: Gauge,
		Help: "1 if the node accepts writes to its slots and currently has a lease, else 0."},
		always(func(s *kv.Status) float64 { return bit(s.CanWrite) })},
	{Definition{Topic: "State", Name: "hessonite_scheduling_delay_seconds", Type: Gauge,
		Help: "How long the process's goroutines have recently waited for a processor. A wait " +
			"below 10 ms is reported as 0, and the value is capped at 2 s. At 0.1 s or more, " +
			"kvctl status reports the host as starved."},
		always(func(s *kv.Status) float64 { return s.SchedulingDelay.Seconds() })},
	{Definition{Topic: "State", Name: "hessonite_stale_events_total", Type: Counter,
		Help: "Events that the node's state machine dropped because they arrived too late."},
		always(func(s *kv.Status) float64 { return float64(s.StaleEvents) })},
	{Definition{Topic: "State", Name: "hessonite_stale_messages_total", Type: Counter,
		Help: "Messages that the node dropped because they belong to a different sync attempt, " +
			"epoch or incarnation. An incarnation lasts from a node's start until the node stops."},
		always(func(s *kv.Status) float64 { return float64(s.StaleMessages) })},
}

func inGroup(s *kv.Status) bool { return !s.Group.IsZero() }

const ofGroup = "if the node belongs to a group"

var groupFamilies = []family{
	{Definition{Topic: "Group", Name: "hessonite_group_info", Type: Gauge,
		Labels: []string{"group", "group_name"}, Only: ofGroup,
		Help: "Always 1. The labels give the ID and the name of the node's group, so that " +
			"queries can join them to other metrics."},
		func(s *kv.Status, put put) {
			if inGroup(s) {
				put(1, s.Group.String(), s.GroupName)
			}
		}},
	{Definition{Topic: "Group", Name: "hessonite_slots", Type: Gauge, Only: ofGroup,
		Help: "How many of the 16384 slots the node's group holds."},
		when(inGroup, func(s *kv.Status) float64 { return float64(s.Slots) })},
	{Definition{Topic: "Group", Name: "hessonite_epoch", Type: Gauge, Only: ofGroup,
		Help: "Latest epoch of the group that the node knows of. The epoch increases by one with " +
			"each new primary."},
		when(inGroup, func(s *kv.Status) float64 { return float64(s.Epoch) })},
	{Definition{Topic: "Group", Name: "hessonite_view_version", Type: Gauge,
		Help: "Version of this node's copy of the cluster's view. All nodes that can reach the " +
			"coordinator have the same version."},
		always(func(s *kv.Status) float64 { return float64(s.View) })},
	{Definition{Topic: "Group", Name: "hessonite_lsn", Type: Gauge,
		Help: "Log position (LSN) of the last record in the node's store."},
		always(func(s *kv.Status) float64 { return float64(s.LSN) })},
	{Definition{Topic: "Group", Name: "hessonite_commit_lsn", Type: Gauge,
		Only: ofGroup + " and knows the value",
		Help: "Log position up to which all members in sync have applied the log, as far as this " +
			"node knows. Writes after this position have not been acknowledged yet."},
		when(func(s *kv.Status) bool { return inGroup(s) && (s.Commit > 0 || s.LSN == 0) },
			func(s *kv.Status) float64 { return float64(s.Commit) })},
}

// onDisk reports whether the node keeps its data on disk.
func onDisk(s *kv.Status) bool { return s.DiskBytes > 0 || s.DiskFree > 0 || s.DiskFull }

const withDisk = "if the node stores its data on disk"

var storeFamilies = []family{
	{Definition{Topic: "Store", Name: "hessonite_keys", Type: Gauge,
		Help: "Keys in the store."},
		always(func(s *kv.Status) float64 { return float64(s.Keys) })},
	{Definition{Topic: "Store", Name: "hessonite_tombstones", Type: Gauge,
		Help: "Tombstones in the store. A tombstone marks a deleted key, and is kept so that " +
			"replicas that are catching up learn of the deletion."},
		always(func(s *kv.Status) float64 { return float64(s.Tombstones) })},
	{Definition{Topic: "Store", Name: "hessonite_live_bytes", Type: Gauge,
		Help: "Encoded size of the live entries and tombstones."},
		always(func(s *kv.Status) float64 { return float64(s.LiveBytes) })},
	{Definition{Topic: "Store", Name: "hessonite_memory_bytes", Type: Gauge,
		Help: "Bytes of memory used for live entries, dead entries and their indexes. The option " +
			"MaxMemory limits this value. If the node stores its data on disk, the value is " +
			"instead the size of the live entries on disk."},
		always(func(s *kv.Status) float64 { return float64(s.Memory) })},
	{Definition{Topic: "Store", Name: "hessonite_log_bytes", Type: Gauge,
		Help: "Bytes used for the log, which replicas read to catch up."},
		always(func(s *kv.Status) float64 { return float64(s.LogBytes) })},
	{Definition{Topic: "Store", Name: "hessonite_disk_free_bytes", Type: Gauge, Only: withDisk,
		Help: "Free bytes on the disk that holds the data directory (the option Dir)."},
		when(onDisk, func(s *kv.Status) float64 { return float64(s.DiskFree) })},
	{Definition{Topic: "Store", Name: "hessonite_disk_bytes", Type: Gauge, Only: withDisk,
		Help: "Bytes of disk space that the data directory uses."},
		when(onDisk, func(s *kv.Status) float64 { return float64(s.DiskBytes) })},
	{Definition{Topic: "Store", Name: "hessonite_entry_cache_bytes", Type: Gauge, Only: withDisk,
		Help: "Bytes of memory in the node's cache of entries. CacheBytes limits the sum of all " +
			"copies on a host."},
		when(onDisk, func(s *kv.Status) float64 { return float64(s.CacheBytes) })},
	{Definition{Topic: "Store", Name: "hessonite_disk_full", Type: Gauge, Only: withDisk,
		Help: "1 if the disk has so little free space that the node refuses writes."},
		when(onDisk, func(s *kv.Status) float64 { return bit(s.DiskFull) })},
	{Definition{Topic: "Store", Name: "hessonite_disk_low", Type: Gauge, Only: withDisk,
		Help: "1 if the disk has so little free space that kvctl status shows a warning."},
		when(onDisk, func(s *kv.Status) float64 { return bit(s.DiskLow) })},
	{Definition{Topic: "Store", Name: "hessonite_written_bytes_total", Type: Counter,
		Help: "Bytes written to the store."},
		always(func(s *kv.Status) float64 { return float64(s.Written) })},
	{Definition{Topic: "Store", Name: "hessonite_cleaner_moved_bytes_total", Type: Counter,
		Help: "Bytes that the in-memory store's cleaner has moved in order to free space. Always " +
			"0 if the node stores its data on disk."},
		always(func(s *kv.Status) float64 { return float64(s.Moved) })},
	{Definition{Topic: "Store", Name: "hessonite_evicted_entries_total", Type: Counter,
		Help: "Evictable entries that this node deleted while it was primary, in order to stay " +
			"below MaxMemory."},
		always(func(s *kv.Status) float64 { return float64(s.Evicted) })},
	{Definition{Topic: "Store", Name: "hessonite_expiry_lag_seconds", Type: Gauge,
		Help: "How long the removal of the oldest expired entry is overdue."},
		always(func(s *kv.Status) float64 { return s.ExpiryLag.Seconds() })},
}

var indexFamilies = []family{
	{Definition{Topic: "Key index", Name: "hessonite_index_state", Type: Gauge,
		Labels: []string{"state"},
		Help: "1 for the current state of the key index (none, building or ready), and 0 for " +
			"the other states."},
		func(s *kv.Status, put put) {
			for _, st := range []kv.IndexState{kv.IndexNone, kv.IndexBuilding, kv.IndexReady} {
				put(bit(s.Index.State == st), st.String())
			}
		}},
	{Definition{Topic: "Key index", Name: "hessonite_index_build_ratio", Type: Gauge,
		Only: "while the index is being built",
		Help: "Approximate fraction of the key index that has been built, from 0 to 1. Scans are " +
			"slow until the index is complete."},
		when(func(s *kv.Status) bool { return s.Index.State == kv.IndexBuilding },
			func(s *kv.Status) float64 { return s.Index.Percent / 100 })},
}

var tlsFamilies = []family{
	{Definition{Topic: "TLS", Name: "hessonite_certificate_expiry_timestamp_seconds", Type: Gauge,
		Only: "if the nodes use certificates in place of a secret, and no callback chooses them",
		Help: "When the certificate in use expires, in seconds since 1970. If a certificate " +
			"authority in its chain expires earlier, the value is that earlier time."},
		when(func(s *kv.Status) bool { return !s.CertExpires.IsZero() },
			func(s *kv.Status) float64 { return timestamp(s.CertExpires) })},
}
