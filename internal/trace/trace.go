package trace

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Cause is what a call has waited for. The numbers are part of the protocol.
type Cause uint8

// The causes. Package kv describes them.
const (
	Primary Cause = iota + 1
	Lock
	Disk
	Replica
	Network
)

// Wait is the time that a call has waited for one cause on one node.
type Wait struct {
	Cause Cause
	Node  string // empty: the node that has noted it
	Took  time.Duration
}

// maxWaits bounds the memory of a call, and of an answer. Further nodes are left out.
const maxWaits = 64

// Waits are the sums of one call. They are safe for concurrent use. A nil *Waits notes nothing.
type Waits struct {
	mu   sync.Mutex // no other lock is taken under it
	list []Wait
	open []span // the waits that have begun and not ended
}

// span is a wait that has begun.
type span struct {
	cause Cause
	node  string
	began time.Time
}

type key struct{}

// With returns a context whose waits are added to w.
func With(ctx context.Context, w *Waits) context.Context {
	return context.WithValue(ctx, key{}, w)
}

// Of returns the sums of a context, or nil.
func Of(ctx context.Context) *Waits {
	w, _ := ctx.Value(key{}).(*Waits)
	return w
}

// Add notes a wait, unless it took no time.
func (w *Waits) Add(more Wait) {
	if w == nil || more.Took <= 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	same := func(x Wait) bool { return x.Cause == more.Cause && x.Node == more.Node }
	if i := slices.IndexFunc(w.list, same); i >= 0 {
		w.list[i].Took += more.Took
	} else if len(w.list) < maxWaits {
		w.list = append(w.list, more)
	}
}

// List returns the sums so far.
func (w *Waits) List() []Wait {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.list)
}

// Open returns the waits that have not ended, each with its time so far.
func (w *Waits) Open() []Wait {
	w.mu.Lock()
	defer w.mu.Unlock()
	var open []Wait
	for _, s := range w.open {
		open = append(open, Wait{s.cause, s.node, time.Since(s.began)})
	}
	return open
}

// Timer measures one wait. It is zero if the call is not traced.
type Timer struct {
	*Waits
	span
}

// Begin starts to measure a wait on this node: defer trace.Begin(ctx, trace.Lock).End().
func Begin(ctx context.Context, c Cause) Timer { return BeginAt(ctx, c, "") }

// BeginAt starts to measure a wait for another node.
func BeginAt(ctx context.Context, c Cause, node string) Timer {
	w := Of(ctx)
	if w == nil {
		return Timer{}
	}
	t := Timer{w, span{c, node, time.Now()}}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open = append(w.open, t.span)
	return t
}

// On reports whether the call is traced.
func (t Timer) On() bool { return t.Waits != nil }

// End ends the wait, and adds its time to the sums.
func (t Timer) End() {
	if t.On() {
		t.Add(Wait{t.cause, t.node, t.Stop()})
	}
}

// Stop ends the wait of a traced call, and returns its time for the caller to add to the sums.
func (t Timer) Stop() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.open, t.span); i >= 0 {
		t.open = slices.Delete(t.open, i, i+1)
	}
	return time.Since(t.began)
}
