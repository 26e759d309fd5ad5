package rawqueue

import (
	"context"
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// Name returns the name of the queue.
func (q Queue) Name() string { return strings.TrimSuffix(strings.TrimPrefix(string(q), Root), "/") }

// All yields the queues that have keys, with one short scan for each. An error is the last thing
// that it yields.
func All(r kv.Reader) iter.Seq2[Queue, error] {
	return func(yield func(Queue, error) bool) {
		for next := []byte(Root); next != nil; {
			from := kv.Between(next, nil)
			next = nil
			for it, err := range r.Scan([]byte(Root), from, kv.KeysOnly(), kv.Limit(1)) {
				q, _ := Locate(it.Key)
				if (err != nil || q != "") && !yield(q, err) || err != nil {
					return
				} else if next = slices.Concat(it.Key, []byte{0}); q != "" {
					next = []byte(Root + q.Name() + string('/'+1))
				}
			}
		}
	}
}

// Use tells whether a consumer has run on a node. Looking for queues makes a store in memory build
// its key index, so the status looks only if it has a reason.
type Use struct{ atomic.Bool }

// UseOf returns the Use of a node.
func UseOf(n *kv.Node) *Use { return hook.Attached[Use](n) }

// Trouble is what the status needs to know of a queue. Its Stats do not count jobs by their state.
type Trouble struct {
	Queue Queue
	Stats
	Tries int // the most that have failed, among the first failing jobs
}

// Trouble reads what costs little however long the queue is.
func (q Queue) Trouble(ctx context.Context, n *kv.Node) (Trouble, error) {
	f, most := figures{q: q, ctx: ctx, n: n, now: n.Now()}, 0
	if f.readTrouble(); f.Failing > 0 {
		f.each(failing, func(it kv.Item) bool {
			tries, _ := strconv.Atoi(string(it.Value))
			most = max(most, tries)
			return true
		}, kv.Limit(sample))
	}
	return Trouble{q, f.Stats, most}, f.err
}
