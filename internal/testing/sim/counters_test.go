//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// A counter must end at what the calls that returned nil have added, plus at most what the
// unconfirmed ones have. If each call added 1, one that counted twice could hide behind an
// unconfirmed one that did not count. So each adds 1 to an octal digit of its own, and the result
// tells how often every single call has counted.

const callsPerKey = 20 // the octal digits of an int64, less one

// counters are the ways to count. plain is a batch without Once.
type counters struct{ add, update, once, plain tally }

// tally is all calls of one way to count.
type tally struct {
	mu    sync.Mutex
	calls []*increment
}

// increment is one call. It belongs to its client until the clients have ended.
type increment struct {
	key     []byte
	digit   int
	outcome outcome
	sum     int64
	version kv.Version       // with Once
	opts    []kv.WriteOption // likewise
}

func (c *increment) delta() int64 { return 1 << (3 * c.digit) }

// timesIn is how often the call has counted in a sum.
func (c *increment) timesIn(sum int64) int64 { return sum >> (3 * c.digit) & 7 }

func (t *tally) next(name string) *increment {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := len(t.calls)
	c := &increment{key: mainKey(name, i/callsPerKey), digit: i % callsPerKey, outcome: unknown}
	t.calls = append(t.calls, c)
	return c
}

// startCounters starts two clients for each way to count.
func (w *trial) startCounters() {
	for i := range uint64(2) {
		w.client(200+i, 200*time.Millisecond, atLevel(w.countByAdd))
		w.client(210+i, 200*time.Millisecond, atLevel(w.countByUpdate))
		w.client(220+i, 200*time.Millisecond, atLevel(w.onceCounter()))
		w.client(240+i, 100*time.Millisecond, atLevel(w.countPlainly))
	}
}

// clientStep is what a client does again and again.
type clientStep = func(context.Context, *rand.Rand, *kv.Node)

// atLevel leaves a step out while the node would refuse it for the cluster's feature level.
func atLevel(do clientStep) clientStep {
	return func(ctx context.Context, r *rand.Rand, n *kv.Node) {
		if n.View().Level == cluster.MaxLevel {
			do(ctx, r, n)
		}
	}
}

// patient gives half of all calls the time to repeat their write after a failover.
func patient(ctx context.Context, r *rand.Rand) (context.Context, context.CancelFunc) {
	if r.IntN(2) == 0 {
		ctx = context.WithoutCancel(ctx)
	}
	return context.WithTimeout(ctx, 4*time.Second)
}

func (w *trial) countByAdd(ctx context.Context, r *rand.Rand, n *kv.Node) {
	ctx, cancel := patient(ctx, r)
	defer cancel()
	c := w.counters.add.next("add")
	sum, err := n.Add(ctx, c.key, c.delta())
	c.sum = sum
	w.counted(c, err)
}

// countPlainly counts by a write that has no ID of the caller's, or sets a key of its own. Nobody
// else sets that key, so a conflict would be with the call itself.
func (w *trial) countPlainly(ctx context.Context, r *rand.Rand, n *kv.Node) {
	ctx, cancel := patient(ctx, r)
	defer cancel()
	c := w.counters.plain.next("plain")
	var b kv.Batch
	b.Add(c.key, c.delta())
	if r.IntN(2) == 0 {
		b.Set(fmt.Appendf(nil, "{%s}%d", c.key, c.digit), nil, kv.IfAbsent())
	}
	_, err := n.Write(ctx, &b)
	c.sum = c.delta() // a batch returns no sum
	w.counted(c, err)
}

func (w *trial) countByUpdate(ctx context.Context, r *rand.Rand, n *kv.Node) {
	ctx, cancel := patient(ctx, r)
	defer cancel()
	c := w.counters.update.next("update")
	think := pick(r, 0, 0, 50*time.Millisecond) // so that the other client gets in between
	_, err := n.Update(ctx, c.key, func(old kv.Item, b *kv.Batch) error {
		time.Sleep(think)
		c.sum = int64(number(old)) + c.delta()
		b.Set(c.key, strconv.AppendInt(nil, c.sum, 10))
		return nil
	})
	w.counted(c, err)
}

// counted notes the end of a call that has no condition.
func (w *trial) counted(c *increment, err error) {
	w.trace.add("call %d of %s: %#o, %v", c.digit, c.key, c.sum, err)
	if c.outcome = outcomeOf(err); c.outcome == conflict {
		w.fail("call %d of %s has no condition, and ends with: %v", c.digit, c.key, err)
	}
}

// onceCounter is a client that repeats each call, through one node after the other, until it has an
// answer. Now and then it repeats an old call too.
func (w *trial) onceCounter() clientStep {
	var mine []*increment
	return func(ctx context.Context, r *rand.Rand, n *kv.Node) {
		switch last := len(mine) - 1; {
		case last >= 0 && mine[last].outcome == unknown:
			w.sendOnce(ctx, n, mine[last])
		case last >= 0 && r.IntN(3) == 0:
			w.sendOnce(ctx, n, pick(r, mine...))
		default:
			c := w.counters.once.next("once")
			c.opts = []kv.WriteOption{kv.Once(kv.NewRequestID())}
			if c.digit == 0 { // refused now, and must stay so when others have made the key
				c.opts = append(c.opts, kv.IfExists())
			}
			mine = append(mine, c)
			w.sendOnce(ctx, n, c)
		}
	}
}

// sendOnce sends a call with its ID, and compares the answer with the first one.
func (w *trial) sendOnce(ctx context.Context, n *kv.Node, c *increment) {
	var v kv.Version
	sum, err := n.Add(ctx, c.key, c.delta(), append(c.opts, kv.WriteVersion(&v))...)
	w.trace.add("call %d of %s: %#o at %v, %v", c.digit, c.key, sum, v, err)
	switch out := outcomeOf(err); {
	case errors.Is(err, kv.ErrUnconfirmed):
	case out != done && out != conflict:
		w.fail("call %d of %s is neither decided nor unconfirmed: %v", c.digit, c.key, err)
	case c.outcome == unknown:
		c.outcome, c.sum, c.version = out, sum, v
	case !w.plan.lossy && (out != c.outcome || sum != c.sum || v != c.version):
		w.fail("call %d of %s was answered with %#o at %v, and now with %#o at %v (%v)",
			c.digit, c.key, c.sum, c.version, sum, v, err)
	}
}

// finishCounting gets the answers that calls with Once still lack, and checks all counters.
func (w *trial) finishCounting() {
	ctx, r := within(w.t, time.Minute), w.rng(230)
	for _, c := range w.counters.once.calls {
		if c.outcome == unknown || c.outcome == conflict || r.IntN(4) == 0 {
			w.sendOnce(ctx, w.someone(r), c)
		}
		if c.outcome == unknown {
			w.fail("call %d of %s gets no answer at rest", c.digit, c.key)
		}
	}
	for _, t := range []*tally{&w.counters.add, &w.counters.update, &w.counters.once,
		&w.counters.plain} {
		var result int64
		for _, c := range t.calls {
			if c.digit == 0 {
				result = int64(number(w.atRest(ctx, c.key)))
			}
			w.checkIncrement(c, result)
		}
	}
}

// atRest is what a key holds after the run; nothing is a zero item.
func (w *trial) atRest(ctx context.Context, key []byte) kv.Item {
	it, ok := w.lookup(ctx, w.hosts[max(0, w.leader())].node.Load(), key, kv.Linearizable())
	if !ok {
		w.t.Fatalf("%q cannot be read at rest", key)
	}
	return it
}

func (w *trial) checkIncrement(c *increment, result int64) {
	switch times := c.timesIn(result); {
	case times > 1:
		w.fail("call %d of %s has counted %d times: %#o", c.digit, c.key, times, result)
	case times == 1 && (c.outcome == failed || c.outcome == conflict && !w.plan.lossy):
		w.fail("call %d of %s was refused, and has counted: %#o", c.digit, c.key, result)
	case c.outcome != done || w.plan.lossy:
	case times == 0:
		w.fail("call %d of %s returned nil, and has not counted: %#o", c.digit, c.key, result)
	case c.timesIn(c.sum) != 1 || c.sum&^result != 0:
		w.fail("call %d of %s returned %#o, which does not lead to %#o", c.digit, c.key, c.sum, result)
	}
}
