package memory

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

const (
	// restPercent is how many bytes may be dead in a shard at rest, in percent of the live ones.
	// Cleaning below slackPercent while nobody waits costs the writers nothing. The next burst of
	// writes even finds more space before it has to clean.
	restPercent = 10
	// A shard is at rest if at most one part in restShare of it was written from one Settle to the
	// next, restLooks times in a row. Once is not enough: on a busy machine, writers can be held up
	// for longer than the time between two calls.
	restShare = 4096
	restLooks = 4
	// settleTurn is how much work one Settle does, in bytes. settleStep is how much of it is done
	// under a shard's lock at a time.
	settleTurn = 8 << 20
	settleStep = 32 << 10
	// squeezeShare replaces worthCleaning when writes are refused for lack of space.
	squeezeShare = 32
	// idleLook is how often Settle looks for what scans no longer use, in seconds.
	idleLook = 10
)

var _ storage.Settler = (*Engine)(nil)

// settler is the progress of Settle. It counts the shards that have nothing left to do. The count
// starts anew when the engine's LSN has changed, or when records have died without a new LSN.
type settler struct {
	next    cluster.Shard // the shard whose turn is next; wraps around after the last one
	calm    int           // how many shards in a row have nothing left to do
	at      uint64        // the engine's LSN when the count started
	idleAt  int64         // when Settle last called dropIdle, in Unix seconds
	stirred atomic.Bool   // records have died without a new LSN
}

// Settle implements storage.Settler. The shards take turns. Once none of them has anything left to
// do, Settle cleans none of them until something changes.
func (e *Engine) Settle() error {
	if e.closed.Load() {
		return storage.ErrClosed
	}
	s := &e.settler
	if now := time.Now().Unix(); now/idleLook != s.idleAt/idleLook {
		s.idleAt = now
		if e.max > 0 && e.held.Load() > e.max {
			now += idleSeconds - idleLook // what does not fit counts as idle much sooner
		}
		e.dropIdle(now)
	}
	if lsn := e.lsn.Load(); lsn != s.at || s.stirred.Load() {
		s.stirred.Store(false) // before looking at the shards, so that no later change is missed
		s.at, s.calm = lsn, 0
	}
	budget := settleTurn
	for range cluster.NumShards {
		if s.calm == cluster.NumShards || budget <= 0 {
			return nil
		}
		spent, rests, err := e.shards[s.next].settle(budget)
		if err != nil {
			return fmt.Errorf("settle shard %d: %w", s.next, err)
		}
		budget -= spent
		if !rests {
			s.calm = 0
		} else {
			s.calm++
		}
		if budget > 0 {
			s.next++
		}
	}
	return nil
}

// settle cleans a shard if it is at rest, and returns how much work that was. rests is true if
// nothing is left to do.
func (sh *shard) settle(budget int) (spent int, rests bool, err error) {
	sh.lock()
	written := sh.written - sh.seen
	sh.seen = sh.written
	if written*restShare > sh.live {
		sh.looks = 0
	} else {
		sh.looks = min(sh.looks+1, restLooks)
	}
	busy := sh.looks < restLooks
	sh.mu.Unlock()
	if busy {
		return 0, false, nil
	}
	for more := true; more && spent < budget; {
		var n int
		n, more, err = sh.settleSome(sh.restingSlack, worthCleaning)
		spent += n
		if err != nil {
			return spent, false, err
		}
		rests = !more && spent == 0
	}
	return spent, rests, nil
}

// stir notes that records have died without a new LSN.
func (e *Engine) stir() {
	e.settler.stirred.Store(true)
	e.squeezed.Store(0)
}

// Squeeze implements storage.Settler.
func (e *Engine) Squeeze(size int) (ok bool, err error) {
	if at := e.lsn.Load(); e.squeezed.Swap(at) == at {
		return false, nil // nothing has died since
	}
	for i := range cluster.NumShards {
		for more := true; more; {
			_, more, err = e.shards[i].settleSome(func() int64 { return 0 }, squeezeShare)
			if err != nil {
				return false, fmt.Errorf("squeeze shard %d: %w", i, err)
			}
			e.shards[i].releaseDeadActive()
			if e.Reserve(size) == nil {
				e.Release(size)
				e.squeezed.Store(0) // there may be more to free
				return true, nil
			}
		}
	}
	return false, nil
}

// releaseDeadActive releases the active block if all its records are dead. The cleaner never does.
func (sh *shard) releaseDeadActive() {
	sh.lock()
	defer sh.mu.Unlock()
	if b := sh.active; b != nil && b.deadBytes == len(b.data) {
		sh.seal()
	}
}

// restingSlack returns how many bytes may be dead in a shard at rest. The caller holds its lock.
func (sh *shard) restingSlack() int64 { return sh.live*restPercent/100 + minBlock }

// settleSome does as much of this work as may be done under the lock at a time, until at most slack
// bytes are dead. share is for pick. It reports whether there is more.
func (sh *shard) settleSome(slack func() int64, share int) (spent int, more bool, err error) {
	sh.lock()
	defer sh.mu.Unlock()
	for spent < settleStep {
		if sh.dead <= slack() || sh.victim == nil && !sh.pick(len(sh.order), share) {
			return spent, false, nil
		}
		n, err := sh.cleanSome(settleStep - spent)
		if err != nil {
			return spent, false, err
		}
		spent += n
	}
	return spent, true, nil
}
