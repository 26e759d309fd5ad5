package kv

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/trace"
)

// Call describes a call of a Node that has ended, for Options.Trace. It belongs to the receiver.
type Call struct {
	// Op is the name of the method, such as "Get" or "Transact". The reads and writes within a
	// transaction are part of its Call. A table's query through Node.Reader is one "Query".
	Op string
	// Key is the key or the prefix. Of several keys it is the first. It may be empty.
	Key []byte
	// Unshared is how many bytes at the end of Key are not common to all keys of the call. So all
	// begin with Key[:len(Key)-Unshared].
	Unshared int
	Began    time.Time
	// Took includes the caller's own time in a function or in the loop over a scan.
	Took time.Duration
	// Runs is how often the function of a transaction or an Update has run. More than one run means
	// conflicts or a failover.
	Runs int
	// Waits says where the time went, with the longest first. It includes the waits at the nodes
	// that the call was forwarded to. The rest of Took was work, which includes reading from a
	// disk. A call that asks several groups waits for them at once, so the sum may exceed Took.
	Waits []Wait
	// Reads says what a query, or the queries of a transaction or snapshot, have read of each table
	// and index.
	Reads []TableRead
	// Err is the store's or the query's error, and nil if the caller's own function has failed. Its
	// text may contain keys. Failure never does: it is the error's kind, as in RequestStats.Errors.
	Err     error
	Failure string
}

// Wait is the time that a call has waited for one cause on one node.
type Wait struct {
	For  WaitCause
	Node string
	Took time.Duration
}

// WaitCause is what a call has waited for. Later releases may add causes.
type WaitCause string

const (
	// WaitPrimary means that no primary has served the key: a failover, a hand-over or a split was
	// under way. Wait.Node is the node that has waited.
	WaitPrimary WaitCause = "primary"
	// WaitLock means that a transaction, a snapshot or another Update has held a key.
	WaitLock WaitCause = "lock"
	// WaitDisk is the time that the primary has taken to store a write on its own disk.
	WaitDisk WaitCause = "disk"
	// WaitReplica is the further time that the slowest replica has taken to store a write. The way
	// there and back counts for WaitNetwork, so the replica's disk was slow, or its processors. If
	// Wait.Node is the primary itself, it has waited for a replica to catch up.
	WaitReplica WaitCause = "replica"
	// WaitNetwork is the way to another node and back. For a forwarded request it includes the work
	// at that node, and all the time if no answer came. For a replica it is the last round trip
	// that package kvhost has measured.
	WaitNetwork WaitCause = "network"
)

var waitCauses = [...]WaitCause{
	trace.Primary: WaitPrimary, trace.Lock: WaitLock, trace.Disk: WaitDisk,
	trace.Replica: WaitReplica, trace.Network: WaitNetwork,
}

// tracing is a call that Options.Trace is going to see. It is nil if there is no such hook.
type tracing struct {
	node     *Node
	ctx      context.Context // the caller's
	call     Call
	key      atomic.Pointer[[]byte]
	unshared atomic.Int64
	waits    trace.Waits
	reads    tableReads
	whole    *tracing // if set, this is a part of that query, and not reported by itself
}

// traced begins to trace a call. It and the methods of tracing are small enough to be inlined.
func (n *Node) traced(ctx context.Context, op string, key []byte) (context.Context, *tracing) {
	if n.trace == nil {
		return ctx, nil
	}
	return n.beginTrace(ctx, op, key)
}

func (n *Node) beginTrace(ctx context.Context, op string, key []byte) (context.Context, *tracing) {
	if query, ok := ctx.Value(queryKey{}).(*tracing); ok {
		query.uses(key)
		return ctx, &tracing{whole: query}
	}
	t := &tracing{node: n, ctx: ctx, call: Call{Op: op, Began: time.Now()}}
	t.uses(key)
	return trace.With(ctx, &t.waits), t
}

// uses notes a key of the call.
func (t *tracing) uses(key []byte) {
	if t != nil {
		t.keep(key)
	}
}

// usesAll is uses for several keys.
func (t *tracing) usesAll(keys [][]byte) {
	if t != nil {
		for _, key := range keys {
			t.keep(key)
		}
	}
}

func (t *tracing) keep(key []byte) {
	if t.whole != nil {
		t = t.whole
	}
	if len(key) == 0 || t.key.Load() == nil &&
		t.key.CompareAndSwap(nil, new(bytes.Clone(key[:min(len(key), MaxKeySize)]))) {
		return
	}
	first, shared := *t.key.Load(), 0
	for shared < min(len(first), len(key)) && first[shared] == key[shared] {
		shared++
	}
	for n := int64(len(first) - shared); ; {
		if was := t.unshared.Load(); was >= n || t.unshared.CompareAndSwap(was, n) {
			return
		}
	}
}

// runs counts a run of the caller's function.
func (t *tracing) runs() {
	if t != nil {
		t.call.Runs++
	}
}

// end calls the hook. err is as the inner packages return it.
func (t *tracing) end(err error) {
	if t != nil {
		t.endTraced(err)
	}
}

func (t *tracing) endTraced(err error) {
	if t.whole == nil {
		t.report(t.node.failed(err))
	}
}

// report calls the hook. err is as the caller gets it.
func (t *tracing) report(err error) {
	c := t.call
	c.Took, c.Reads = time.Since(c.Began), t.reads.all()
	if err != nil {
		c.Err, c.Failure = err, errorKinds[kindOf(err)].name
	}
	if key := t.key.Load(); key != nil {
		c.Key, c.Unshared = *key, int(t.unshared.Load())
	}
	var named trace.Waits // so that the waits on this node add up, whoever has noted them
	for _, w := range t.waits.List() {
		w.Node = cmp.Or(w.Node, t.node.id)
		named.Add(w)
	}
	for _, w := range named.List() {
		c.Waits = append(c.Waits, Wait{waitCauses[w.Cause], w.Node, w.Took})
	}
	slices.SortStableFunc(c.Waits, func(a, b Wait) int { return cmp.Compare(b.Took, a.Took) })
	(*t.node.trace)(t.ctx, c)
}

// SlowLogOptions configure SlowLog.
type SlowLogOptions struct {
	// Threshold is the time from which a call is logged. Default 100 ms.
	Threshold time.Duration
	// Keys adds the first 200 bytes of the call's key, and the text of its error.
	Keys bool
}

// slowLines is how many lines SlowLog writes in a second. In an outage, every call is slow.
const slowLines = 10

// SlowLog returns a hook for Options.Trace that logs slow calls as warnings, with the caller's
// context and where the time went:
//
//	WARN slow call op=Set took=203ms waits="replica n3 201ms, disk n1 1.1ms, network n3 300µs"
//
// For queries it names the tables and indexes, with what was read of each, and never a key:
//
//	WARN slow call op=Query took=1.2s waits="" read="people/status 1981 entries, people 20 records"
//
// It writes at most ten lines a second. The next line then says how many were left out.
func SlowLog(l *slog.Logger, o SlowLogOptions) func(context.Context, Call) {
	threshold, limit := cmp.Or(o.Threshold, 100*time.Millisecond), new(lineLimit)
	return func(ctx context.Context, c Call) {
		if c.Took < threshold || l == nil {
			return
		}
		leftOut, ok := limit.admit()
		if !ok {
			return
		}
		var waits []string
		for _, w := range c.Waits {
			took := w.Took.Round(time.Microsecond)
			waits = append(waits, fmt.Sprintf("%s %s %v", w.For, w.Node, took))
		}
		args := []any{"op", c.Op, "took", c.Took.Round(time.Microsecond),
			"waits", strings.Join(waits, ", ")}
		add := func(wanted bool, key string, value any) {
			if wanted {
				args = append(args, key, value)
			}
		}
		add(len(c.Reads) > 0, "read", describeReads(c.Reads))
		add(c.Runs > 1, "runs", c.Runs)
		add(c.Err != nil, "failure", c.Failure)
		add(o.Keys, "key", fmt.Sprintf("%+q", c.Key[:min(len(c.Key), 200)]))
		add(o.Keys && c.Err != nil, "error", c.Err)
		add(leftOut > 0, "left_out", leftOut)
		l.WarnContext(ctx, "slow call", args...)
	}
}

type lineLimit struct {
	mu             sync.Mutex // no other lock is taken under it
	since          time.Time
	lines, leftOut int
}

// admit reports whether a line may be written, and how many were left out before it.
func (l *lineLimit) admit() (leftOut int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.since) >= time.Second {
		l.since, l.lines = time.Now(), 0
	}
	l.lines++
	if l.lines > slowLines {
		l.leftOut++
		return 0, false
	}
	leftOut, l.leftOut = l.leftOut, 0
	return leftOut, true
}
