package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/names"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/storage/badger/budget"
	"github.com/hessonite/kv/internal/storage/crypt"
	"github.com/hessonite/kv/internal/storage/memory"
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

// SyncPolicy says when a node flushes its data to the disk, and so what an acknowledged write
// survives there. It applies to nodes with Options.Dir. The zero value flushes as SyncAlways does.
type SyncPolicy time.Duration

const (
	// SyncAlways flushes to the disk before a write is acknowledged. Writers that arrive together
	// share a flush. It is the default. If it is named, Open refuses options without a Dir.
	SyncAlways SyncPolicy = -1
	// SyncNever lets no write wait for a flush. An acknowledged write survives the death of the
	// process (kill -9). A loss of power takes about the last second.
	SyncNever SyncPolicy = -1 << 62
)

// SyncEvery flushes to the disk at an interval. A loss of power takes what was acknowledged since
// the last flush. An interval above a second counts as a second. With 0, every write is flushed.
func SyncEvery(d time.Duration) SyncPolicy { return SyncPolicy(d) }

// String returns the policy's name.
func (p SyncPolicy) String() string {
	switch p {
	case SyncNever:
		return "never"
	case 0, SyncAlways:
		return "always"
	}
	return "every " + time.Duration(p).String()
}

func (p SyncPolicy) engine() badger.Sync {
	switch p {
	case SyncNever:
		return badger.Sync{Mode: badger.SyncNever}
	case 0, SyncAlways:
		return badger.Sync{Mode: badger.SyncAlways}
	}
	return badger.Sync{Mode: badger.SyncEvery, Every: time.Duration(p)}
}

// checkID refuses an ID that people could not tell from another one. It checks only an ID that is
// new, so that IDs which earlier releases accepted still open. For nodes in memory the coordinator
// knows which IDs are new, and checks them.
func (o *Options) checkID() error {
	if o.Dir == "" && o.Coordinator != nil || o.Dir != "" && badger.Exists(o.Dir) {
		return nil
	}
	if err := names.Check(o.ID); err != nil {
		return fmt.Errorf("%w: Options.ID, %w", ErrInvalid, err)
	}
	return nil
}

// keyID returns Status.KeyID. An open store has the key that the options ask for.
func (o *Options) keyID() string {
	if o.Dir == "" {
		return ""
	}
	key, _ := crypt.New(o.EncryptionKey) // the options were checked
	return cmp.Or(key.ID(), survey.NoKey)
}

// identity is what a store knows of its node.
type identity struct {
	cluster.MemberID
	died   cluster.Incarnation         // see config.Config.Died
	reopen func(context.Context) error // see config.Config.Reopen
}

// openStore opens the engine that the options ask for, for one incarnation of the node.
func (o *Options) openStore(
	ctx context.Context, inc cluster.Incarnation,
) (storage.Engine, identity, error) {
	set := private.Of(o)
	wrap := set.Engine
	if wrap == nil {
		wrap = func(e storage.Engine) storage.Engine { return e }
	}
	if o.Dir == "" {
		me := identity{MemberID: cluster.MemberID{Node: o.id, Store: cluster.NewStoreID()}}
		return wrap(memory.New(memory.Options{MaxMemory: o.MaxMemory})), me, nil
	}
	keys, err := crypt.NewKeys(append([][]byte{o.EncryptionKey}, o.OldEncryptionKeys...)...)
	if err != nil {
		return nil, identity{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	b := badger.Options{Dir: o.Dir, Sync: o.Sync.engine(), Logger: o.Logger.Named("badger"),
		MaxBytes: o.MaxMemory, Member: o.Coordinator != nil, SetAside: set.SetAside,
		JournalBytes: o.JournalBytes, Keys: keys, Hooks: set.Disk, Memory: set.Host.Memory}
	if b.Memory == nil {
		b.Memory = budget.New(o.MemoryBudget, o.CacheBytes)
	}
	if b.Member {
		b.Incarnation = inc
	}
	if r, ok := o.Coordinator.(cluster.DelayReporter); ok {
		b.Delay = func() time.Duration { return r.Delays().Own }
	}
	if o.ID != "" {
		b.Node = o.id
	}
	if c, ok := o.Transport.(transport.Clustered); ok {
		b.Cluster = c.ClusterID()
	}
	e, err := badger.Open(ctx, b)
	if err != nil && ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil, identity{}, fmt.Errorf("open the store in %s: %w", o.Dir, err)
	}
	if err != nil {
		return nil, identity{}, fmt.Errorf("%w: open the store in %s: %w", ErrStorage, o.Dir, err)
	}
	if !b.Member { // a member waits for its first view
		e.AllowChecksums()
	}
	me := identity{MemberID: cluster.MemberID{Node: e.NodeID(), Store: e.StoreID()}, died: e.Died()}
	if !set.Hosted {
		return wrap(e), me, nil
	}
	r := badger.NewReopener(e)
	me.reopen = r.Reopen
	return wrap(r), me, nil
}

// standaloneView returns the view with which the coordinator of a standalone node begins: the group
// of the node's store, in a new term. So versions stay comparable across a restart, and no two
// records ever have the same version. The view is empty for a store without a history.
func standaloneView(n cluster.NodeInfo, b storage.Base) (cluster.View, error) {
	last, ok := b.History.Last()
	if !ok {
		return cluster.View{}, nil
	}
	me := n.MemberID()
	restart := cluster.Transition{Kind: cluster.Failover, ID: cluster.NewTransitionID()}
	g := cluster.Group{ID: b.History.Group, Version: 1, Epoch: last.Epoch, Reign: last.ID, First: last.First, Slots: cluster.AllSlots(),
		Members: []cluster.Member{{MemberID: me, InSync: true, Kind: n.Kind, Since: 1}}, Transition: restart}
	v := cluster.View{Version: 1, Level: cluster.MaxLevel,
		Nodes:  map[cluster.NodeID]cluster.NodeInfo{n.ID: n},
		Groups: map[cluster.GroupID]cluster.Group{g.ID: g}}
	return v.Apply(cluster.Promote{On: g.On(), ID: restart.ID, Primary: me, Reign: cluster.NewReignID(), First: max(b.LSN, last.First) + 1,
		InSync: []cluster.MemberID{me}})
}

// Version is an opaque point in the history of a group. The version of a value names the write that
// made it. Versions are comparable. Their text can be stored, and parsed by cluster.ParseVersion.
type Version = cluster.Version

// ReadOption changes what one read promises. Without options the slot's primary answers. The answer
// is never older than what the primary has acknowledged, and shows nothing that an automatic
// failover can lose. For that the read waits until all members in sync have the last writes to its
// keys. It waits for no write to another key.
//
// Linearizable cannot be combined with Stale. EarlierData cannot be combined with Linearizable,
// Stale or AtLeast. Such a read fails with ErrInvalid.
type ReadOption interface {
	applyRead(node.ReadOptions) node.ReadOptions // by value: a pointer would allocate
}

// WriteOption changes one write. Without options a write has no condition, and is acknowledged when
// every member of the in-sync set has applied it.
//
// Conditions (IfAbsent, IfExists, IfVersion), expiries (TTL, ExpireAt, KeepTTL), Evictable and
// Reserved concern one key. Set and Add accept them all, also in a Batch. Delete, Expire and Persist
// accept only a condition. CompareAndSet has a condition of its own, and accepts the rest. Write and
// Update accept none of them.
//
// All other options concern a whole call, and the operations of a Batch do not accept them. Update
// does not accept Once.
//
// A write fails with ErrInvalid, and has not happened, if an option does not fit, if there is a
// second condition, or if options contradict each other.
type WriteOption interface{ applyWrite(*writeConfig) }

// ScanOption changes one scan. Every option of a read is also one of a scan.
type ScanOption interface{ applyScan(*node.ScanOptions) }

// ReadScanOption is an option of both reads and scans.
type ReadScanOption interface {
	ReadOption
	ScanOption
}

type writeConfig struct {
	op      request.Op
	opts    request.WriteOptions
	request request.Request
	version *Version // where WriteVersion wants the version
	given   choices
	clash   choices // given more than once, with different values
}

// choices is a set of things that options decide. Each can be decided once.
type choices uint8

const (
	aCondition choices = 1 << iota
	anExpiry
	anAcknowledgement
	aPlace // LocalOnly
	aVersion
	anID
	anEviction
	aReserve

	ofCalls  = anAcknowledgement | aPlace | aVersion | anID
	ofValues = anExpiry | anEviction | aReserve
)

var choiceNames = [...]string{
	"condition", "expiry", "kind of acknowledgement", "LocalOnly", "WriteVersion", "Once",
	"Evictable", "Reserved",
}

func (c choices) String() string {
	var names []string
	for i, name := range choiceNames {
		if c&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// choose records that an option decides c. same reports whether it decides what was decided before.
func (w *writeConfig) choose(c choices, same bool) {
	if w.given&c != 0 && !same {
		w.clash |= c
	}
	w.given |= c
}

// apply applies the options of a call. fits is what they may decide.
func (w *writeConfig) apply(opts []WriteOption, fits choices) error {
	for _, o := range opts {
		o.applyWrite(w)
	}
	if odd := w.given &^ fits; odd != 0 {
		return fmt.Errorf("%w: options that do not fit this call: %v", ErrInvalid, odd)
	}
	if w.clash != 0 {
		return fmt.Errorf("%w: options that contradict one another: more than one %v",
			ErrInvalid, w.clash)
	}
	return nil
}

type linearizable struct{}

func (linearizable) applyRead(o node.ReadOptions) node.ReadOptions {
	o.Linearizable = true
	return o
}
func (linearizable) applyScan(o *node.ScanOptions) { o.Linearizable = true }

// Linearizable puts a read into one order with all writes and transactions, also those across
// groups. Like a default read, it sees every write that was acknowledged before it began, and
// nothing that an automatic failover can lose. In a scan this holds for each entry by itself, but
// not for the whole scan, nor for a page.
//
// While a transaction across groups commits, the read waits for its keys, and a scan for all keys
// in its range. After Options.Patience the wait ends with ErrNoOwner. Node.Reader waits
// likewise. Other reads show the old value at once.
func Linearizable() ReadScanOption { return linearizable{} }

type stale time.Duration

func (s stale) applyRead(o node.ReadOptions) node.ReadOptions {
	o.Clash = o.Clash || o.Stale != 0 && o.Stale != time.Duration(s)
	o.Stale = time.Duration(s)
	return o
}
func (s stale) applyScan(o *node.ScanOptions) { readWith(o, s) }

// Stale lets a replica answer. The answer is a consistent prefix of the group's history, and was
// the primary's state at most max before the read began. It may show writes that a failover drops.
//
// A member answers during an outage too, while it knows that its data is young enough. That
// includes a primary without a lease, but no member that has restarted since. Otherwise a replica
// without a link to its primary fails with ErrRecovering. If it has just lost the link, it first
// waits for a new one, for up to Options.Patience.
func Stale(max time.Duration) ReadScanOption { return stale(max) }

type atLeast Version

func (v atLeast) applyRead(o node.ReadOptions) node.ReadOptions {
	o.Clash = o.Clash || !o.AtLeast.IsZero() && o.AtLeast != Version(v)
	o.AtLeast = Version(v)
	return o
}
func (v atLeast) applyScan(o *node.ScanOptions) { readWith(o, v) }

// AtLeast lets a replica answer once it has applied version v, so that callers read their own
// writes. The read waits for that until ctx ends. It fails with ErrVersionGone if v is not in the
// history of the node that answers. It may show writes that a failover drops.
func AtLeast(v Version) ReadScanOption { return atLeast(v) }

type localOnly struct{}

func (localOnly) applyRead(o node.ReadOptions) node.ReadOptions {
	o.LocalOnly = true
	return o
}
func (localOnly) applyScan(o *node.ScanOptions) { o.LocalOnly = true }
func (localOnly) applyWrite(w *writeConfig) {
	w.choose(aPlace, true)
	w.opts.LocalOnly = true
}

// LocalOnly turns forwarding off. A request for a slot that this node does not serve fails with a
// *MovedError.
func LocalOnly() interface {
	ReadOption
	ScanOption
	WriteOption
} {
	return localOnly{}
}

type foreign struct{}

func (foreign) applyRead(o node.ReadOptions) node.ReadOptions {
	o.Foreign, o.LocalOnly = true, true
	return o
}
func (foreign) applyScan(o *node.ScanOptions) { o.Foreign, o.LocalOnly = true, true }

// EarlierData reads what this node itself holds, whichever node serves the slot. It promises
// nothing about the age of the data. It can read, for instance, the data that an Unassigned or
// Joining node still has. It implies LocalOnly.
func EarlierData() ReadScanOption { return foreign{} }

type ttl time.Duration

func (d ttl) applyWrite(w *writeConfig) {
	ms := max(millis(time.Duration(d)), 1)
	w.choose(anExpiry, w.op.TTL == ms)
	w.op.TTL = ms
}

// TTL makes the value expire d after the write, by the cluster's time. d is rounded up to
// milliseconds. Zero or less counts as one millisecond.
func TTL(d time.Duration) WriteOption { return ttl(d) }

type expireAt time.Time

func (t expireAt) applyWrite(w *writeConfig) {
	at := unixMillis(time.Time(t))
	w.choose(anExpiry, w.op.ExpiresAt == at && w.op.TTL == 0 && !w.op.KeepTTL)
	w.op.ExpiresAt = at
}

// ExpireAt makes the value expire at t; derive it from Node.Now. t is rounded up to milliseconds, so
// the value never expires early. The zero time means never, as in Item.ExpiresAt. So does a time
// after the year 292 million, whose milliseconds do not fit into an int64.
func ExpireAt(t time.Time) WriteOption { return expireAt(t) }

// unixMillis returns an expiry as the log stores it: the first millisecond that is not before t, or
// 0 for never.
func unixMillis(t time.Time) int64 {
	switch s := t.Unix(); {
	case t.IsZero(), s >= math.MaxInt64/1000:
		return 0
	case s < 0:
		return 1
	}
	ms := t.UnixMilli()
	if t.Nanosecond()%int(time.Millisecond) > 0 {
		ms++
	}
	return max(ms, 1)
}

type keepTTL struct{}

func (keepTTL) applyWrite(w *writeConfig) {
	w.choose(anExpiry, w.op.KeepTTL)
	w.op.KeepTTL = true
}

// KeepTTL makes the new value expire when the old one would have. Without it, Set removes the
// expiry.
func KeepTTL() WriteOption { return keepTTL{} }

type evictable struct{}

func (evictable) applyWrite(w *writeConfig) {
	w.choose(anEviction, true)
	w.op.Evictable = true
}

// Evictable lets the primary delete the entry when Options.MaxMemory is nearly used up. Entries that
// were not read for a long time go first. Entries without this mark are never evicted.
//
// A Set without the option removes the mark. Add, Expire, Persist and Touch keep it.
//
// A full cache keeps few tombstones, so an incremental Backup soon fails with ErrVersionGone.
func Evictable() WriteOption { return evictable{} }

type reserved struct{}

func (reserved) applyWrite(w *writeConfig) {
	w.choose(aReserve, true)
	w.op.Reserved = true
}

// Reserved lets a write use the space that a full store keeps in reserve: it may exceed
// Options.MaxMemory by 1/32, and it passes until the disk has only 256 MiB free. A batch or a
// transaction gets that space if all its operations are deletions, conditions or reserved.
//
// The reserve is for small writes that are needed to free space, such as the progress of a
// clean-up. Job queues depend on it, so do not use it for data that grows.
func Reserved() WriteOption { return reserved{} }

type condition request.Cond

func (c condition) applyWrite(w *writeConfig) {
	w.choose(aCondition, false)
	w.op.Cond = request.Cond(c)
}

// IfAbsent makes the write fail with ErrConflict if the key holds something.
func IfAbsent() WriteOption { return condition(request.CondAbsent) }

// IfExists makes the write fail with ErrConflict if the key holds nothing.
func IfExists() WriteOption { return condition(request.CondExists) }

type ifVersion Version

func (v ifVersion) applyWrite(w *writeConfig) {
	w.choose(aCondition, false)
	w.op.Cond, w.op.Version = request.CondVersion, Version(v)
}

// IfVersion makes the write fail with ErrConflict unless the key is at version v. The zero version
// means that the key holds nothing.
//
// With this condition a write whose outcome is unknown can be repeated: it is applied once, or
// conflicts. The exception is the zero version. That condition is met again if the key was deleted
// or has expired in between, and the write may then be applied a second time.
func IfVersion(v Version) WriteOption { return ifVersion(v) }

type ackLocal bool

func (l ackLocal) applyWrite(w *writeConfig) {
	w.choose(anAcknowledgement, w.opts.Local == bool(l))
	w.opts.Local = bool(l)
}

// AckInSync acknowledges a write when every member of the in-sync set has applied it. It is the
// default. Such a write survives every automatic or unforced failover.
func AckInSync() WriteOption { return ackLocal(false) }

// AckLocal acknowledges a write when the primary alone has it. A failover may lose the write.
// Status shows how far the replicas lag behind. A default read of the key waits until they have it.
// While replicas in sync are behind, it waits for its turn as other writes do, and may fail with
// ErrOverloaded.
func AckLocal() WriteOption { return ackLocal(true) }

type writeVersion struct{ v *Version }

func (o writeVersion) applyWrite(w *writeConfig) {
	w.choose(aVersion, w.version == o.v)
	w.version = o.v
}

// WriteVersion stores the version of the write in *v, and replaces whatever was there.
//
// After ErrUnconfirmed, *v is the version that the write has if it happened. It is the zero version
// if that is not known, because the write was forwarded and no answer came, or because it may
// have been tried several times. After any other error it is the zero version.
//
// A write that changes nothing gets the version of what it has seen of its keys. That is the zero
// version if they have left no trace. With Once it gets a new version.
func WriteVersion(v *Version) WriteOption { return writeVersion{v} }

// readWith applies an option of reads to a scan.
func readWith(o *node.ScanOptions, opt ReadOption) {
	o.ReadOptions = request.ReadOptions(opt.applyRead(node.ReadOptions(o.ReadOptions)))
}
