package kv

import (
	"bytes"
	"cmp"
	"context"
	"slices"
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

	// tracer is that of the call's node. SlowLog subscribes there to the calls that hang.
	tracer *tracer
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

// tracer is what a node keeps of Options.Trace.
type tracer struct {
	hook func(context.Context, Call)
	// slowLog, once set, is told of calls that hang. Other hooks see each call only once.
	slowLog atomic.Pointer[slowLog]
}

func newTracer(hook func(context.Context, Call)) *tracer {
	t := &tracer{hook: hook}
	if isSlowLog(hook) {
		// The log subscribes with the first call that it sees, and that call could be the one that
		// hangs. So it gets an empty one now.
		hook(context.Background(), Call{tracer: t})
	}
	return t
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

	// alarm, if set, reports the call when it has taken too long, and then closes alarmed.
	alarm   *time.Timer
	alarmed chan struct{}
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
	if log := n.trace.slowLog.Load(); log != nil {
		t.alarmed = make(chan struct{})
		t.alarm = time.AfterFunc(log.hangsAfter, func() {
			defer close(t.alarmed)
			log.write(ctx, "call still running", t.soFar(t.waits.Open()))
		})
	}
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

// disarm keeps the call from being reported as still running. Defer it where a call may return
// without end, or runs a function that may panic.
func (t *tracing) disarm() {
	if t == nil || t.alarm == nil {
		return
	}
	if !t.alarm.Stop() {
		<-t.alarmed
	}
	t.alarm = nil
}

// report calls the hook. err is as the caller gets it.
func (t *tracing) report(err error) {
	t.disarm()
	c := t.soFar(t.waits.List())
	c.Runs = t.call.Runs
	c.tracer = t.node.trace
	if err != nil {
		c.Err, c.Failure = err, errorKinds[kindOf(err)].name
	}
	t.node.trace.hook(t.ctx, c)
}

// soFar describes the call with some of its waits. Any goroutine may call it.
func (t *tracing) soFar(waits []trace.Wait) Call {
	c := Call{Op: t.call.Op, Began: t.call.Began, Took: time.Since(t.call.Began),
		Reads: t.reads.all()}
	if key := t.key.Load(); key != nil {
		c.Key, c.Unshared = *key, int(t.unshared.Load())
	}
	var named trace.Waits // so that the waits on this node add up, whoever has noted them
	for _, w := range waits {
		w.Node = cmp.Or(w.Node, t.node.id)
		named.Add(w)
	}
	for _, w := range named.List() {
		c.Waits = append(c.Waits, Wait{waitCauses[w.Cause], w.Node, w.Took})
	}
	slices.SortStableFunc(c.Waits, func(a, b Wait) int { return cmp.Compare(b.Took, a.Took) })
	return c
}
