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

// Timer measures one wait. It is zero if the call is not traced.
type Timer struct {
	*Waits
	began time.Time
}

// Begin starts to measure a wait: defer trace.Begin(ctx).End(trace.Lock).
func Begin(ctx context.Context) Timer {
	if w := Of(ctx); w != nil {
		return Timer{w, time.Now()}
	}
	return Timer{}
}

// On reports whether the call is traced.
func (t Timer) On() bool { return t.Waits != nil }

// Took returns the time since Begin.
func (t Timer) Took() time.Duration { return time.Since(t.began) }

// End notes the time since Begin as a wait on this node.
func (t Timer) End(c Cause) {
	if t.On() {
		t.Add(Wait{Cause: c, Took: t.Took()})
	}
}
