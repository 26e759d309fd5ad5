package census

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/hook"
)

const (
	// freshFor is how long figures serve before a page has them measured again. It also bounds a
	// measurement.
	freshFor = time.Minute
	// firstWait lets the first page show the tables of a small store, also without JavaScript.
	firstWait = 100 * time.Millisecond
)

// Figures are those of all tables.
type Figures struct {
	Tables []admin.TableReport
	At     time.Time // when they were measured
	Failed bool      // a later measurement has failed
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
		measured := make(chan struct{})
		n.Go(func(ctx context.Context) {
			defer r.busy.Store(false)
			r.measure(ctx, n)
			close(measured)
			select {
			case <-ctx.Done():
			case <-time.After(freshFor):
			}
		})
		if r.last.Load() == nil {
			select {
			case <-measured:
			case <-time.After(firstWait):
			}
		}
	}
	return r.figures()
}

func (r *recent) figures() Figures {
	if last := r.last.Load(); last != nil {
		return *last
	}
	return Figures{}
}

// measure keeps no error, because its text may name a key.
func (r *recent) measure(ctx context.Context, n *kv.Node) {
	ctx, cancel := context.WithTimeout(ctx, freshFor)
	defer cancel()
	f := r.figures()
	tables, err := Tables(ctx, n, Light(), nil)
	if f.Failed = err != nil; !f.Failed {
		f.Tables, f.At = tables, time.Now()
	}
	r.last.Store(&f)
}
