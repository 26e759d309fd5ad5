package txn

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/wait"
)

const (
	// optimisticRuns is how many runs a call loses before it takes locks.
	optimisticRuns = 2
	// maxSlowRuns is how often a call may lose its locks by holding them for too long. A slow
	// function would stall writers again in every run.
	maxSlowRuns = 2
	// A request that takes longer than longWait has waited for others. That does not make its run a
	// slow one.
	longWait = conflict.LockLimit / 10
	// From quickRuns on, a call pauses between runs, for up to maxPause.
	quickRuns = 4
	maxPause  = 100 * time.Millisecond
)

var errSlow = fmt.Errorf("%w: the transaction has lost its locks twice, because it held them for "+
	"more than %v; make it shorter, or read with Snapshot", kverr.ErrConflict, conflict.LockLimit)

// Tx is one run of a transaction, or a snapshot. It is for one goroutine.
type Tx struct {
	svc    *Service
	ctx    context.Context
	id     request.RunID
	mode   conflict.Mode
	prefix []byte // of a snapshot
	shift  int64  // by how many ms the home's clock is ahead, as far as it has said so

	spoiled error // the first failure of a read or a write
	over    bool  // the function has returned
	scans   int
	writes  writes

	mu        sync.Mutex // for requests in parallel, and for renewals
	tokens    []*token
	keys      map[string]*token // that were read
	keyBytes  int
	unchecked []*token // of the last round of reads, until verify
	waited    time.Duration
}

// token stands for what a run has read at one primary.
type token struct {
	value  uint64
	slot   cluster.Slot    // leads to that primary
	slots  cluster.SlotSet // of a snapshot
	pinned bool            // likewise: its lock has pinned it
	ranges bool            // it stands for a scan too
	ends   bool            // a commit or a resolve ends the run there
}

// Transact runs f until a run commits, or fails for another reason than a conflict.
func (svc *Service) Transact(
	ctx context.Context, readOnly bool, f func(*Tx) error,
) (cluster.Version, error) {
	if err := svc.State.Need(ctx, feature.Transactions, "a transaction"); err != nil {
		return cluster.Version{}, err
	}
	svc.calls.Add(1)
	id, shift, slow, pause := request.RunID{Age: svc.newAge()}, int64(0), 0, time.Duration(0)
	for ; ctx.Err() == nil; id.N++ {
		tx := &Tx{svc: svc, ctx: ctx, id: id, mode: modeOf(id, readOnly), shift: shift}
		if id.N > 0 {
			svc.retries.Add(1)
		}
		v, took, err := tx.run(f)
		if !isLoss(tx.spoiled) {
			return v, err
		}
		if errors.Is(tx.spoiled, kverr.ErrConflict) {
			svc.conflicts.Add(1)
		}
		if tx.mode != conflict.Optimistic && took >= svc.Config.Stretch(conflict.LockLimit)/2 {
			if slow++; slow == maxSlowRuns {
				return cluster.Version{}, errSlow
			}
		}
		if shift = tx.shift; id.N >= quickRuns {
			pause = wait.Double(pause, time.Millisecond, maxPause)
			if err := svc.Tasks.Sleep(ctx, pause/2+rand.N(pause/2)); err != nil {
				return cluster.Version{}, err
			}
		}
	}
	return cluster.Version{}, ctx.Err()
}

// newAge returns an age that is younger than those of this node's earlier calls.
func (svc *Service) newAge() request.Age {
	for now := time.Now().UnixNano(); ; {
		last := svc.lastAge.Load()
		if next := max(now, last+1); svc.lastAge.CompareAndSwap(last, next) {
			return request.Age{Time: next, Random: rand.Uint64()}
		}
	}
}

func modeOf(id request.RunID, readOnly bool) conflict.Mode {
	switch {
	case id.N < optimisticRuns:
		return conflict.Optimistic
	case readOnly:
		return conflict.Shared
	}
	return conflict.Exclusive
}

// run calls f, and commits what it has written. took is how long f has taken, without its waits for
// others. The run ends also if f panics.
func (tx *Tx) run(f func(*Tx) error) (v cluster.Version, took time.Duration, err error) {
	defer tx.end()
	defer every(conflict.Silence/4, tx.renew)()
	began := time.Now()
	err = f(tx)
	tx.over, took = true, time.Since(began)-tx.waited
	if err == nil && tx.spoiled == nil {
		v, tx.spoiled = tx.commit()
	}
	if err == nil {
		err = tx.spoiled
	}
	return v, took, err
}

// Spoil makes the run fail with an error, unless it has failed before. It returns the first error.
func (tx *Tx) Spoil(err error) error {
	if tx.spoiled == nil {
		tx.spoiled = err
	}
	return tx.spoiled
}

// known returns the tokens so far.
func (tx *Tx) known() []*token {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	return slices.Clip(tx.tokens)
}

// renew tells the primaries that the caller is alive.
func (tx *Tx) renew() {
	for _, t := range tx.known() {
		tx.svc.background(func(ctx context.Context) { _ = tx.check(ctx, t) })
	}
}

// end lets the primaries forget the run. It does not wait for other nodes.
func (tx *Tx) end() {
	tx.over = true
	m := &message{kind: msgEnd, run: request.Run{ID: tx.id}}
	for _, t := range tx.known() {
		if s := tx.svc.State.Serving.Load(); s != nil && s.Slots.Has(t.slot) && !t.ends {
			tx.svc.Table.End(tx.id)
		} else if !t.ends {
			tx.svc.background(func(ctx context.Context) { _, _ = tx.svc.send(ctx, t.slot, m) })
		}
	}
}
