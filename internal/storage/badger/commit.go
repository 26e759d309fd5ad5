package badger

import (
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/diskspace"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/queue"
	"github.com/hessonite/kv/internal/yield"
)

// committer is the engine's only writer. It commits what was applied, in runs. While it commits one
// run, the next one gathers. Between two runs it carries out jobs that change the base in other
// ways.
func (e *Engine) committer() {
	defer close(e.done)
	defer e.savePoint()
	var tick <-chan time.Time
	if s := e.o.Sync; s.Mode == SyncEvery && e.dir != nil {
		t := time.NewTicker(s.Every)
		defer t.Stop()
		tick = t.C
	}
	e.startRemover()
	others := yield.Turn{Starved: e.o.Starved}
	for {
		e.queue.ReportFault()
		for e.run() {
			if e.taken < manyEntries || e.o.Sync.Mode == SyncAlways {
				others.Give()
			}
			select {
			case job := <-e.work: // a job does not have to wait until the queue is empty
				job()
			case <-tick:
				e.syncNow()
			default:
			}
		}
		select {
		case <-e.wake:
			// The last run has woken writers, which are about to write again. Let them run first,
			// so that they share the next run.
			others.Give()
		case job := <-e.work:
			job()
		case <-tick:
			e.syncNow()
		case <-e.point.Due.C:
			e.savePoint()
		case <-e.quit:
			for e.run() {
			}
			e.queue.ReportFault()
			return
		}
	}
}

const (
	// maxRun is roughly how many bytes of entries a run takes.
	maxRun = 1 << 20
	// If a run had manyEntries, the next one begins at once, with those that are there. While
	// Badger writes these, the other writers prepare theirs. With SyncAlways, it is more important
	// that many share a flush.
	manyEntries = 16
)

// run commits the next run, and reports whether there was one. After a fault it does nothing: the
// entries of the failed run are no longer in the queue, and a base that moved on would claim to
// hold them.
func (e *Engine) run() bool {
	c := e.cur.Load()
	if e.queue.Err() != nil || e.queue.IdleAt(c.base.LSN) {
		return false
	}
	b := c.beginWith(e.delta)
	defer b.discard()
	defer e.delta.Reset()
	taken, bytes, err := e.gather(b, make([]*queue.Entry, 0, 64))
	if err != nil {
		e.fail(err)
		return false
	}
	e.taken = len(taken)
	lsn := e.queue.Reached()
	if len(taken) == 0 && lsn == c.base.LSN {
		return false
	}
	if err := e.commitRun(c, b, lsn); err != nil {
		e.fail(err)
		return false
	}
	// The writers need not wait for settle: until then, pends says the same as the database.
	e.queue.Commit(lsn, bytes)
	if e.budget.Caches() {
		e.budget.Holds(e.Held())
	}
	for _, entry := range taken {
		for i := range entry.Changes {
			ch := &entry.Changes[i]
			e.shards[layout.SlotOf(ch.Key).Shard()].settle(ch, e.known)
		}
	}
	if b.leftovers != nil {
		e.startRemover()
	}
	return true
}

// gather moves the entries of the next run from the queue into a batch. It appends them to taken,
// and also returns their size.
func (e *Engine) gather(b *batch, taken []*queue.Entry) (_ []*queue.Entry, bytes int64, err error) {
	cost := int64(0)
	for {
		entry := e.queue.Take(func(en *queue.Entry) bool {
			// The key index at most doubles what an entry takes.
			return len(taken) == 0 || !en.Empties && !taken[0].Empties &&
				cost+en.Cost <= maxRun && b.fits(2*len(en.Changes), 2*en.Cost, 0)
		})
		if entry == nil {
			return taken, bytes, nil
		}
		taken = append(taken, entry)
		cost += entry.Cost
		bytes += entry.Size
		for i := range entry.Changes {
			ch := &entry.Changes[i]
			if b.c.lacksReceipt(ch.Key, b.d) {
				ch.Prev.Kind = layout.KindNone
			}
			if err := b.log(ch); err != nil {
				return nil, 0, fmt.Errorf("add record %d to a transaction: %w", entry.LSN, err)
			}
		}
	}
}

// log adds a change of the log.
func (b *batch) log(ch *layout.Change) error {
	if !ch.Marker {
		b.d.Shard(layout.SlotOf(ch.Key).Shard()).Changed = &ch.LSN
	}
	if ch.Empties {
		return b.empty(ch)
	}
	return b.put(ch, false)
}

func (e *Engine) commitRun(c *content, b *batch, lsn cluster.LSN) error {
	if e.spaceSample.Due(b.size+b.long, e.o.MinFree) {
		if err := e.space.Need(e.o.MinFree / 2); err != nil {
			return err
		}
		e.spaceSample = diskspace.Sample{At: time.Now(), Free: e.space.Free.Load()}
	}
	if announce := e.announce.Load(); announce != nil {
		(*announce)(lsn)
	}
	if err := b.commitBase(lsn); err != nil {
		return fmt.Errorf("commit up to record %d: %w", lsn, diskerr.Explain(e.o.Dir, err))
	}
	e.writeBack.count(b.long)
	if c.run%discardEvery == 0 {
		c.letGo()
	}
	return nil
}

// fail ends all committing. What is committed can still be read.
func (e *Engine) fail(err error) {
	e.log.Error("storage fault: nothing is committed any more", "dir", e.o.Dir, "error", err)
	e.queue.Fail(err)
	e.rouse()
}

// stalled ends all committing because of a fault that was found outside of the committer. The
// committer may be stuck in Badger, so the goroutine that found the fault also reports it.
func (e *Engine) stalled(err error) {
	e.fail(err)
	e.queue.ReportFault()
}

// syncNow flushes what was committed. It serves SyncEvery.
func (e *Engine) syncNow() {
	if e.queue.Err() != nil {
		return
	}
	if err := e.flush(e.cur.Load()); err != nil && e.queue.Err() == nil {
		e.log.Warn("cannot flush; the next turn tries again", "dir", e.o.Dir, "error", err)
	}
}
