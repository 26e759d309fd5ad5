package adapt

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/wait"
)

// minWait is how long a call must have waited to show an outage. Quicker failures hold nobody up.
const minWait = 100 * time.Millisecond

// A Gate is a circuit breaker: it lets calls fail at once while their group is known to be away.
// Libraries hold mutexes while they call their stores, so each request would otherwise wait for the
// node's Patience in turn. Its methods are safe for concurrent use.
//
// When a call has waited in vain, goroutines of the node probe each group until it answers.
type Gate struct {
	node  *kv.Node
	bound func(context.Context) (context.Context, context.CancelFunc)

	mu     sync.RWMutex
	probed map[way]error // why it is away; nil while that is not known
}

// A way is the reads or the writes of a group. One that lacks replicas still answers reads. The
// zero group stands for the slots without an owner.
type way struct {
	group  cluster.GroupID
	writes bool
}

// NewGate returns a gate whose calls end as Bound says.
func NewGate(n *kv.Node) *Gate { return &Gate{node: n, bound: Bound, probed: map[way]error{}} }

// NewBriefGate returns a gate whose calls end after limit, even if their deadline is later.
func NewBriefGate(n *kv.Node, limit time.Duration) *Gate {
	g := NewGate(n)
	g.bound = func(ctx context.Context) (context.Context, context.CancelFunc) {
		return context.WithTimeout(ctx, limit)
	}
	return g
}

// Read calls f, which reads a key, unless ctx has ended or the key's group is away.
func (g *Gate) Read(ctx context.Context, key []byte, f func(context.Context) error) error {
	return g.call(ctx, key, false, f)
}

// Write is Read for a function that writes.
func (g *Gate) Write(ctx context.Context, key []byte, f func(context.Context) error) error {
	return g.call(ctx, key, true, f)
}

func (g *Gate) call(
	ctx context.Context, key []byte, writes bool, f func(context.Context) error,
) error {
	if err := ctx.Err(); err != nil { // a primary would not look, unless it has to wait
		return err
	}
	if err := g.whyAway(key, writes); err != nil {
		return err
	}
	inVain, err := g.try(ctx, f)
	if inVain {
		view, why := g.node.View(), away(err)
		if errors.Is(err, kv.ErrUnconfirmed) && !errors.Is(err, context.DeadlineExceeded) {
			why = nil // a mere failover can end a write like this, so let the probe decide
		}
		g.probe(way{owner(view, key), writes}, why)
		for _, other := range view.Groups { // or each group would cost a wait, one after the other
			g.probe(way{other.ID, writes}, nil)
		}
	}
	return err
}

// try calls f, and reports whether the store has kept it waiting in vain. That is not known if the
// caller has given up first.
func (g *Gate) try(ctx context.Context, f func(context.Context) error) (inVain bool, _ error) {
	bounded, cancel := g.bound(ctx)
	defer cancel()
	began := time.Now()
	err := f(bounded)
	return err != nil && (mayPass(err) || errors.Is(err, context.DeadlineExceeded)) &&
		time.Since(began) >= minWait && !hasEnded(ctx), err
}

// hasEnded does not rely on Err alone: a call may see its deadline before the context's timer does.
func hasEnded(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(deadline)
}

// away returns the error for calls that are not made. They have not happened, so it never matches
// ErrUnconfirmed, as the cause may.
func away(cause error) error {
	kind := kv.ErrNoOwner
	if errors.Is(cause, kv.ErrNotEnoughReplicas) {
		kind = kv.ErrNotEnoughReplicas
	}
	return fmt.Errorf("%w: not tried, because an earlier call has waited in vain", kind)
}

func owner(view cluster.View, key []byte) cluster.GroupID {
	group, _ := view.Owner(cluster.KeySlot(key))
	return group.ID
}

func (g *Gate) whyAway(key []byte, writes bool) error {
	g.mu.RLock()
	calm := len(g.probed) == 0
	g.mu.RUnlock()
	if calm {
		return nil
	}
	w := way{owner(g.node.View(), key), writes}
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.probed[w]
}

// note records that a way is probed, and why it is away if that is known. It reports whether the
// way is new.
func (g *Gate) note(w way, why error) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, known := g.probed[w]
	if !known || why != nil {
		g.probed[w] = why
	}
	return !known
}

// probe asks a group in the background until it answers, unless that is being done.
func (g *Gate) probe(w way, why error) {
	if !g.note(w, why) {
		return
	}
	g.node.Go(func(ctx context.Context) {
		for {
			inVain, err := g.try(ctx, func(ctx context.Context) error { return g.ask(ctx, w) })
			if !inVain {
				break
			}
			g.note(w, away(err))
			if wait.Sleep(ctx, retryPause) != nil {
				break
			}
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.probed, w)
	})
}

// ask reads or writes a key of the group that no adapter uses. It returns nil if there is no such
// key, because the group has no slots.
func (g *Gate) ask(ctx context.Context, w way) error {
	view := g.node.View()
	var tag []byte
	for i := range int64(1 << 17) { // these numbers reach every slot
		if tag = strconv.AppendInt(tag[:0], i, 10); owner(view, tag) != w.group {
			continue
		}
		key := fmt.Appendf(nil, "adapters/probe/{%s}", tag)
		if w.writes {
			return g.node.Set(ctx, key, nil, kv.TTL(time.Millisecond))
		}
		_, err := g.node.Get(ctx, key, kv.Linearizable())
		return err
	}
	return nil
}
