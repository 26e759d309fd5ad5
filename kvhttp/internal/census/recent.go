package census

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/kvhttp/internal/data"
)

const (
	// After a measurement, the node rests for restFactor times as long, within these bounds. So the
	// figures of a small store are fresh, and those of a large one cost little. longestRest also
	// bounds a measurement.
	restFactor                = 100
	shortestRest, longestRest = 5 * time.Second, time.Minute
	// pageWait lets a page show fresh figures of a small store, also without JavaScript.
	pageWait = 100 * time.Millisecond
	// firstWait replaces pageWait if the page would have no figures, or some of an earlier visit.
	firstWait = time.Second
)

// Figures are those of all tables, queues and plain keys.
type Figures struct {
	Tables  []admin.TableReport
	Queues  []admin.QueueReport
	Plain   Plain
	At      time.Time // when they were measured
	Failed  bool      // a later measurement has failed
	Pending bool      // the first measurement is under way
}

// recent belongs to a node, so that all its pages share one measurement.
type recent struct {
	last atomic.Pointer[Figures]
	busy atomic.Bool // measuring, or resting after that
}

// Recent returns the last figures of a node. If they are old and mayScan holds, it has them
// measured again, in a goroutine of the node. So no page waits for a large or a sick store.
func Recent(n *kv.Node, mayScan bool) Figures {
	r := hook.Attached[recent](n)
	if mayScan && r.busy.CompareAndSwap(false, true) {
		wait := pageWait
		if time.Since(r.figures().At) > 2*longestRest {
			wait = firstWait
		}
		measured := make(chan struct{})
		n.Go(func(ctx context.Context) {
			defer r.busy.Store(false)
			began := time.Now()
			r.measure(ctx, n)
			close(measured)
			select {
			case <-ctx.Done():
			case <-time.After(min(max(restFactor*time.Since(began), shortestRest), longestRest)):
			}
		})
		select {
		case <-measured:
		case <-time.After(wait):
		}
	}
	return r.figures()
}

func (r *recent) figures() Figures {
	if last := r.last.Load(); last != nil {
		return *last
	}
	return Figures{Pending: r.busy.Load()}
}

// measure keeps no error, because its text may name a key.
func (r *recent) measure(ctx context.Context, n *kv.Node) {
	ctx, cancel := context.WithTimeout(ctx, longestRest)
	defer cancel()
	f := r.figures()
	f.Pending = false
	tables, err := Tables(ctx, n, Light(), nil)
	var queues []admin.QueueReport
	if err == nil {
		queues, err = data.Queues(ctx, n)
	}
	var plain Plain
	if err == nil {
		plain, err = plainKeys(ctx, n, Light())
	}
	for i := range queues {
		queues[i].LongestLanes = nil // their names are the users' data
	}
	if f.Failed = err != nil; !f.Failed {
		f.Tables, f.Queues, f.At = tables, queues, time.Now()
		f.Plain = plain
	}
	r.last.Store(&f)
}
