package kv

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/storage/crypt"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
)

// Options configure a node. The zero value is a standalone node in memory that owns all slots.
type Options struct {
	// ID names the node in its cluster, where it is required. A standalone node without an ID draws
	// one, and keeps it in Dir if that is set.
	ID string
	// Dir is the directory for the node's data. Nothing else may live in it. Open creates it if it
	// is missing. Open refuses a directory that is damaged, in use, or of another node or cluster,
	// and changes nothing in it. If Dir is empty, the data is in memory, and is gone with the
	// process.
	Dir string
	// Sync says when data is flushed to the disk, and so what an acknowledged write survives there.
	// Default SyncAlways: it survives a loss of power.
	Sync SyncPolicy
	// EncryptionKey encrypts all keys and values in Dir. It must be 32 random bytes, or nil for no
	// encryption. Without it the data cannot be read: Open fails with ErrEncryptionKey, and changes
	// nothing. It does not cover backups and archives. Without Dir it has no effect.
	//
	// If Dir is not encrypted yet, or with one of OldEncryptionKeys, Open first writes all its data
	// anew. That takes time and free space, and loses nothing if it is interrupted. Afterwards only
	// this key opens the directory. See docs/tasks/encrypt.md.
	EncryptionKey []byte
	// OldEncryptionKeys are keys that Dir may still have, to change from them to EncryptionKey.
	OldEncryptionKeys [][]byte
	// Transport connects the node to others. The node does not close it. Set it together with
	// Coordinator.
	Transport transport.Transport
	// Coordinator decides the cluster's view. It must also implement cluster.Keeper. The node does
	// not close it. If Transport and Coordinator are both nil, the node is standalone.
	Coordinator cluster.Coordinator
	// Logger receives every change of state and, at most once a second, the progress of a sync. If
	// it is nil, the node logs nothing. SlogLogger adapts a logger of log/slog.
	Logger hclog.Logger
	// Trace is called when a read, write, scan or transaction of the node has ended, with the
	// caller's context and where the time went. That includes the calls that kvtable, kvlock and
	// the adapters make. It runs on the caller's goroutine, so it must be quick and safe for
	// concurrent use. SlowLog and package contrib/kvotel return such hooks.
	Trace func(context.Context, Call)
	// StatusURL is where a browser finds this node's status page, if it has one. The page of the
	// whole cluster links to it. It begins with http:// or https://, and has no user or password.
	StatusURL string

	// MinInSync is the number of members in sync, the primary included, that a write needs. With
	// fewer, a write fails with ErrNotEnoughReplicas. With 0 or 1 the primary alone is enough.
	MinInSync int
	// MaxMemory limits the bytes that entries and their index take. Above it, writes fail with
	// ErrFull, but deletions succeed. With Dir it limits the entries on the disk. LogBytes come on
	// top, and so do the indexes that scans build in memory. 0 means no limit.
	//
	// From 15/16 of the limit on, a primary deletes entries that were written with Evictable. Such
	// entries fill any limit, so a node that has them may exceed it during a sync or a Restore: it
	// then holds the old and the new data, at most three times the limit.
	MaxMemory int64
	// LogBytes is the size of the log in memory, which replicas catch up from. A replica that is
	// further behind than this and JournalBytes gets a delta. With Dir, records that are not
	// committed yet come on top. After a write of more than a quarter of the log, twice its size
	// comes on top for LinkTimeout. Default 16 MiB.
	LogBytes int64
	// JournalBytes is how much of the log a node with Dir keeps on its disk, for up to a day.
	// Watches and replicas go on from there, also after a restart. It keeps less while the disk is
	// nearly full. Default 64 MiB. If it is negative, only the log in memory serves them.
	JournalBytes int64
	// MemoryBudget is the heap that nodes with Dir plan with. It sizes their memtables, buffers and
	// caches, and is no hard limit. All copies on a kvhost share one. Lower it if your program
	// needs much memory itself. Default: GOMEMLIMIT, or else half of the limit of the container.
	MemoryBudget int64
	// CacheBytes limits the memory in which a node with Dir keeps the entries that were read last.
	// All copies on a kvhost share one such limit, and an idle one gives its part back. Default
	// 64 MiB, or an eighth of MemoryBudget if that is less. If it is negative, there is no cache.
	CacheBytes int64
	// TombstoneBytes limits the space for tombstones, the marks of deleted keys, in memory or with
	// Dir on the disk. Tombstones let a replica that was away catch up by a delta. They are dropped
	// early if a write would find no space in MaxMemory otherwise, and down to 1/64 of MaxMemory
	// before entries are evicted. Default: an eighth of the data, between 16 and 256 MiB.
	TombstoneBytes int64
	// TombstoneAge is after how long a tombstone goes even if there is space, because its key may
	// name a person who was erased. An archive saves each group in full at least so often. Give all
	// hosts the same, and at least an hour. Negative: never. Default 30 days.
	TombstoneAge time.Duration
	// SnapshotBytes limits the old entries that a primary keeps in memory for running Snapshots.
	// Each counts once, and so does each new key. Above it, the oldest snapshot fails with
	// ErrVersionGone. Default 64 MiB.
	SnapshotBytes int64
	// SyncBytesPerSecond limits syncs, backups and restores together, in each direction. The log to
	// replicas that have caught up is not limited, because writers wait for it. 0 means no limit.
	SyncBytesPerSecond int64

	// Patience is how long a request waits for a primary if there is none. It never waits longer
	// than its context. Default: three leases, but at least 5 s. An automatic failover takes less.
	// The lease of a standalone node lasts an hour, so its default is three hours. A write whose
	// outcome is unknown asks for it as long, but see Once, Node.Add and Node.Transact.
	//
	// Patience, LagTimeout and the three time-outs after it are for quiet hosts. While a host is
	// starved, they stretch to 16 times its Status.SchedulingDelay, if that is longer. A Patience
	// of three leases or more also grows by the wait for a stretched lease.
	Patience time.Duration
	// SyncPatience is how long a node that was told to replicate goes on without any progress. Then
	// it gives up, and is again what it was before. Default 30 s.
	SyncPatience time.Duration
	// LagTimeout is how long a live member of the in-sync set may keep writers waiting without
	// progress. Then the primary proposes to remove it from the set. A member that is gone is
	// removed after about one lease. A primary whose own disk makes no progress for that long asks
	// for a failover. Package kvhost acts sooner where it can. Default 5 s.
	LagTimeout time.Duration
	// LinkTimeout is the silence after which the link between a replica and its primary counts as
	// lost. A primary sends a heartbeat every quarter of its own LinkTimeout, so all members of a
	// group need the same value. Default 3 s.
	LinkTimeout time.Duration
	// StallTimeout is how long a running sync may make no progress. Then the attempt fails, and the
	// next one goes on from there. Default 10 s.
	StallTimeout time.Duration
	// ConnectTimeout limits how long it may take to dial a primary, and to get its first answer.
	// Default 3 s.
	ConnectTimeout time.Duration
	// RetryMin and RetryMax bound the wait between two attempts. The wait doubles after each
	// failure, and has jitter. Defaults 50 ms and 5 s.
	RetryMin, RetryMax time.Duration

	settings
	id cluster.NodeID
}

// settings keeps the name of the embedded field unexported.
type settings = private.Part[hook.Settings]

const (
	installTimeout = time.Minute
	openTimeout    = 5 * time.Second
	drainTimeout   = 5 * time.Second
	proposeTimeout = 5 * time.Second
)

// Validate checks the options, and reports all faults at once. Open calls it.
func (o Options) Validate() error {
	var errs []error
	fault := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("%w: "+format, append([]any{ErrInvalid}, args...)...))
	}
	if (o.Transport == nil) != (o.Coordinator == nil) {
		fault("give Options.Transport and Options.Coordinator together, " +
			"or neither for a standalone node")
	}
	if t, ok := o.Transport.(transport.Identified); ok && o.ID != "" && string(t.NodeID()) != o.ID {
		fault("Options.ID is %q, and Options.Transport answers as %q; give both the node's ID",
			o.ID, t.NodeID())
	}
	if o.Coordinator != nil {
		if o.ID == "" {
			fault("Options.ID is empty; a node of a cluster needs one")
		}
		if _, ok := o.Coordinator.(cluster.Keeper); !ok {
			fault("Options.Coordinator (%T) grants no leases; it must implement cluster.Keeper",
				o.Coordinator)
		}
	}
	if o.Sync < SyncAlways && o.Sync != SyncNever {
		fault("Options.Sync is a negative interval")
	}
	if o.Sync != 0 && o.Sync != SyncNever && o.Dir == "" {
		fault("Options.Sync is set, but not Options.Dir; nothing is kept in memory")
	}
	if _, err := crypt.New(o.EncryptionKey); err != nil {
		fault("Options.EncryptionKey: %w", err)
	}
	if _, err := crypt.NewKeys(o.OldEncryptionKeys...); err != nil {
		fault("Options.OldEncryptionKeys holds %w", err)
	}
	if len(o.OldEncryptionKeys) > 0 && o.EncryptionKey == nil {
		fault("Options.OldEncryptionKeys is set, but not Options.EncryptionKey")
	}
	if o.StatusURL != "" && !survey.IsLink(o.StatusURL) {
		fault("Options.StatusURL must look like https://host/path/, without user or password")
	}
	if o.TombstoneAge > 0 && o.TombstoneAge < time.Hour {
		fault("Options.TombstoneAge is %v, at least an hour", o.TombstoneAge)
	}
	if len(o.ID) > cluster.MaxNodeID {
		fault("Options.ID has %d bytes, at most %d", len(o.ID), cluster.MaxNodeID)
	}
	for _, f := range []struct {
		name  string
		value int64
	}{
		{"MinInSync", int64(o.MinInSync)}, {"MaxMemory", o.MaxMemory}, {"LogBytes", o.LogBytes},
		{"TombstoneBytes", o.TombstoneBytes}, {"SyncBytesPerSecond", o.SyncBytesPerSecond},
		{"SnapshotBytes", o.SnapshotBytes}, {"MemoryBudget", o.MemoryBudget},
		{"Patience", int64(o.Patience)}, {"SyncPatience", int64(o.SyncPatience)},
		{"LagTimeout", int64(o.LagTimeout)}, {"LinkTimeout", int64(o.LinkTimeout)},
		{"StallTimeout", int64(o.StallTimeout)}, {"ConnectTimeout", int64(o.ConnectTimeout)},
		{"RetryMin", int64(o.RetryMin)}, {"RetryMax", int64(o.RetryMax)},
	} {
		if f.value < 0 {
			fault("Options.%s is negative", f.name)
		}
	}
	return errors.Join(errs...)
}

// withDefaults returns the options with defaults in place of zero values.
func (o Options) withDefaults() Options {
	o.LogBytes = orDefault(o.LogBytes, 16<<20)
	o.TombstoneBytes = orDefault(o.TombstoneBytes, 16<<20)
	o.TombstoneAge = orDefault(o.TombstoneAge, 30*24*time.Hour)
	o.SnapshotBytes = orDefault(o.SnapshotBytes, 64<<20)
	o.SyncPatience = orDefault(o.SyncPatience, 30*time.Second)
	o.LagTimeout = orDefault(o.LagTimeout, 5*time.Second)
	o.LinkTimeout = orDefault(o.LinkTimeout, 3*time.Second)
	o.StallTimeout = orDefault(o.StallTimeout, 10*time.Second)
	o.ConnectTimeout = orDefault(o.ConnectTimeout, 3*time.Second)
	o.RetryMin = orDefault(o.RetryMin, 50*time.Millisecond)
	o.RetryMax = max(orDefault(o.RetryMax, 5*time.Second), o.RetryMin)
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	if s := private.Of(&o); s.Clock == nil {
		s.Clock = clock.New()
	}
	o.id = cluster.NodeID(o.ID)
	if o.ID == "" {
		o.id = cluster.NodeID("node-" + cluster.NewID().String()[:12])
	}
	return o
}

func orDefault[T int64 | time.Duration](v, d T) T {
	if v == 0 {
		return d
	}
	return v
}
