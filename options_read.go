package kv

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/node/request"
)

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

// ScanOption changes one scan. Every option of a read is also one of a scan.
type ScanOption interface{ applyScan(*node.ScanOptions) }

// ReadScanOption is an option of both reads and scans.
type ReadScanOption interface {
	ReadOption
	ScanOption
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

// readWith applies an option of reads to a scan.
func readWith(o *node.ScanOptions, opt ReadOption) {
	o.ReadOptions = request.ReadOptions(opt.applyRead(node.ReadOptions(o.ReadOptions)))
}
