package rawqueue

import (
	"context"
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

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
				} else {
					next = slices.Concat(it.Key, []byte{0})
					if q != "" {
						next = []byte(Root + q.Name() + string('/'+1))
					}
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

// Trouble is what the status needs to know of a queue. Its counts of jobs by their state are not
// complete.
type Trouble struct {
	Queue Queue
	Stats
	AllPaused bool // the key of that name is a cause of Paused
	Tries     int  // the most that have failed, among the first failing jobs
	// Died counts the dead jobs that have died within DiedFor, and Panicked the jobs whose handlers
	// have panicked within PanickedFor.
	Died, Panicked int
	Stall          Stall    // it counts only after ConfirmStall
	Held           []Series // see latelyHeld
	UnknownFields  string   // for which one of the incompatible jobs waits
}

// lanesTimeout keeps a queue with very many lanes from hiding its other trouble, or that of others.
const lanesTimeout = 250 * time.Millisecond

// Trouble reads what costs little however long the queue is.
func (q Queue) Trouble(ctx context.Context, n *kv.Node) (Trouble, error) {
	f, most := q.newFigures(ctx, n), 0
	f.readTrouble()
	if f.err != nil {
		return Trouble{}, f.err
	}
	declared, err := q.Declarations(n.Reader(ctx))
	if err != nil {
		return Trouble{}, err
	}
	f.leaveOutHeld(declared)
	held := f.latelyHeld(declared)
	if f.Failing > 0 {
		f.each(failing, func(it kv.Item) bool {
			tries, _ := strconv.Atoi(string(it.Value))
			most = max(most, tries)
			return true
		}, kv.Limit(sample))
	}
	unknown := f.unknownFields()
	var deaths, panics int
	f.count(&panics, panicked)
	f.count(&deaths, died)
	if deaths > 0 { // the mark outlives a dead job that somebody deletes by its key
		f.count(&f.Dead, dead)
		f.count(&f.Dead, newDead)
	}
	if f.err != nil {
		return Trouble{}, f.err
	}
	var cancel func()
	f.ctx, cancel = context.WithTimeout(ctx, lanesTimeout)
	defer cancel()
	f.walkLanes(0)
	f.ctx, f.err = ctx, nil // what it has seen by then is true
	stall := f.findStall()
	return Trouble{q, f.Stats, f.allPaused, most, min(deaths, f.Dead), panics, stall, held,
		unknown}, f.err
}
