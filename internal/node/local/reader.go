package local

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/scan"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/trace"
)

// ErrElsewhere means that the primary has to answer a read. The Reader is of no further use.
var ErrElsewhere = errors.New("the copy on this host cannot answer the read")

// errUnsettled means that the copy does not know yet which of its keys are settled.
var errUnsettled = fmt.Errorf("%w yet", ErrElsewhere)

const (
	// A read that waits asks the primary for the commit point. In between it pauses for one part in
	// promptShare of the time so far, and at least for minPause.
	promptShare = 8
	minPause    = time.Millisecond
	// maxLooks is how often a read begins anew, because further changes have arrived.
	maxLooks = 3
	// maxFetch is how long a read waits for the store. It allows for a busy processor.
	maxFetch = 50 * time.Millisecond
)

// Reader reads a copy for one run. It is for one goroutine, but any may call End.
type Reader struct {
	c       *Copy
	id      request.RunID
	run     *conflict.Run
	place   *place
	emptied int
	early   bool        // it may show changes that are not settled
	owed    cluster.LSN // the last of them that it has shown
}

// Begin returns a Reader of the copy that has a slot, or nil if none is fit. The caller calls End.
func (cs *Copies) Begin(id request.RunID, slot cluster.Slot, early bool) *Reader {
	for c := range cs.each {
		p := c.placeNow()
		if !p.slots.Has(slot) || !c.isFit() {
			continue
		}
		c.mu.Lock()
		emptied := c.emptied
		c.mu.Unlock()
		return &Reader{c: c, id: id, place: p, emptied: emptied, early: early,
			run: c.table.Begin(id, conflict.Optimistic, 0, nil)}
	}
	return nil
}

// End lets the copy forget the run.
func (r *Reader) End() { r.c.table.End(r.id) }

// Has reports whether the copy has a slot.
func (r *Reader) Has(slot cluster.Slot) bool { return r.place.slots.Has(slot) }

// HasAll reports whether the copy has all of the slots.
func (r *Reader) HasAll(slots cluster.SlotSet) bool { return slots.Minus(r.place.slots).IsEmpty() }

// Check returns conflict.ErrBroken if the copy has got a write to something that was read.
func (r *Reader) Check() error {
	_, err := r.c.table.Check(r.id, []uint64{r.run.Token}, nil)
	return err
}

// Owes reports whether the Reader has shown a change that the copy does not know to be committed.
func (r *Reader) Owes() bool {
	if r.owed == 0 {
		return false
	}
	r.c.mu.Lock()
	defer r.c.mu.Unlock()
	return r.owed > r.c.committed
}

// reach says up to which LSN a Reader may show changes, in a read of keys and in a page. A page
// comes from the store alone, so it needs the flush.
type reach struct {
	keys, page cluster.LSN
	early      bool // they do not depend on the commit point
}

func (at reach) of(isPage bool) cluster.LSN {
	if isPage {
		return at.page
	}
	return at.keys
}

// inspect calls f, which may be nil, while the copy stands still. It returns how far the Reader may
// read, or ErrElsewhere if the copy is not what it was at the run's first read.
//
// A slot that has left the group stays in the store as it was, while the others go on. This node's
// view may show that late. But the primary has stopped serving the slot before anybody else could
// write to it, and says so with each record that it has sent since.
//
// The error is errUnsettled if the copy only has to hear more from its primary.
func (r *Reader) inspect(f func()) (reach, error) {
	c, sh := r.c, r.c.env.State
	shown := c.shown()
	c.mu.Lock()
	defer c.mu.Unlock()
	settled := c.settle(shown)
	switch {
	case c.ended, c.emptied != r.emptied,
		c.heard && !c.servesAll, c.servedBy > r.place.routes.Version,
		sh.Routes.Load() != r.place.routes, len(sh.BarredSlots()) > 0:
		return reach{}, ErrElsewhere
	case !c.heard, settled < c.changes.unknown:
		return reach{}, errUnsettled
	case f != nil:
		f()
	}
	if r.early && c.changes.age(time.Since(c.began)) <= read.MaxEarlyAge {
		return reach{keys: c.applied, page: min(c.applied, shown), early: true}, nil
	}
	return reach{keys: settled, page: settled}, nil
}

// lastChange returns the LSN of the last change to some keys that is not settled, or 0.
func (r *Reader) lastChange(keys []storage.Key) (lsn cluster.LSN, at reach, err error) {
	at, err = r.inspect(func() {
		lsn = r.c.changes.lastOf(keys)
		if r.c.intents.hasAny(keys) {
			lsn = never
		}
	})
	return lsn, at, err
}

// IsBusy reports whether one of the keys is being written.
func (r *Reader) IsBusy(keys []storage.Key) bool {
	lsn, _, _ := r.lastChange(keys)
	return lsn > 0
}

// Changed guesses which of the keys no longer have their versions, or are being written. That is
// no read of the run. If the store does not answer, it returns none.
func (r *Reader) Changed(
	ctx context.Context, keys []storage.Key, versions []cluster.Version,
) (changed []storage.Key) {
	stored, _ := r.fetchKeys(ctx, keys)
	for i, it := range stored.items {
		if it.Version != versions[i] || r.IsBusy(keys[i:i+1]) {
			changed = append(changed, keys[i])
		}
	}
	return changed
}

func (r *Reader) fetchKeys(ctx context.Context, keys []storage.Key) (page, error) {
	return r.fetch(ctx, r.c.onDisk, func(context.Context) (p page, err error) {
		p.items, err = r.c.env.Reads.StoredKeys(keys)
		return p, err
	})
}

// Keys reads keys, as read.Server.ReadKeys does. It may keep them after it has returned.
func (r *Reader) Keys(ctx context.Context, keys []storage.Key) ([]request.Item, error) {
	p, err := r.read(ctx, r.c.table.ReadKeys(r.run, keys), func() (p page, _ cluster.LSN, _ error) {
		lsn, at, err := r.lastChange(keys)
		if lsn > at.keys || err != nil {
			return p, lsn, err
		}
		r.owed = max(r.owed, lsn)
		p, err = r.fetchKeys(ctx, keys)
		return p, 0, err
	})
	return p.items, err
}

// Page is Keys for a page in key order.
func (r *Reader) Page(
	ctx context.Context, q scan.KeyQuery,
) (items []request.Item, cursor []byte, err error) {
	c, needsIndex := r.c, q.Slots.Len() > 1
	if needsIndex && c.onDisk && c.env.Config.Engine.Index().State != storage.IndexReady {
		return nil, nil, ErrElsewhere
	}
	rd := c.table.ReadRange(r.run, q.Range, q.Reverse).In(q.Slots)
	p, err := r.read(ctx, rd, func() (p page, lsn cluster.LSN, err error) {
		// Only the page tells which changes matter, and by then they may have settled.
		var open []change
		at, err := r.inspect(func() { open = append(c.changes.in(&q), c.intents.in(&q)...) })
		if err != nil {
			return p, 0, err
		}
		// A store in memory builds its key index when it is first asked for it.
		p, err = r.fetch(ctx, c.onDisk || needsIndex, func(ctx context.Context) (p page, err error) {
			p.items, p.cursor, err = c.env.Reads.StoredPage(ctx, q)
			return p, err
		})
		covered := q.Range
		if p.cursor != nil {
			covered = covered.Through(p.cursor, q.Reverse)
		}
		for _, ch := range open {
			if covered.Has(ch.key) {
				lsn = max(lsn, ch.lsn)
			}
		}
		if lsn > at.page {
			return p, lsn, err
		}
		r.owed = max(r.owed, lsn)
		return p, 0, err
	})
	return p.items, p.cursor, err
}

// page is what a read has fetched.
type page struct {
	items  []request.Item
	cursor []byte
}

// read takes the steps of a conflict.Read. look fetches, or returns the LSN that it has to wait for.
func (r *Reader) read(
	ctx context.Context, rd *conflict.Read, look func() (page, cluster.LSN, error),
) (page, error) {
	if err := rd.Enter(ctx); err != nil {
		return page{}, err
	}
	var deadline time.Time
	for range maxLooks {
		p, awaited, err := look()
		waits := err == nil && awaited > 0 || errors.Is(err, errUnsettled)
		if waits {
			if deadline.IsZero() {
				deadline = r.patience(ctx)
			}
			keys, _ := rd.Scope()
			err = r.await(ctx, awaited, keys == nil, deadline)
		} else if err == nil {
			err = r.vouchFor(p.items)
		}
		if err != nil {
			return page{}, err
		}
		if !waits {
			if closed, err := rd.Close(p.cursor); closed || err != nil {
				return p, err
			}
		}
		rd.Again()
	}
	return page{}, ErrElsewhere
}

// vouchFor returns nil if items that were just fetched may be used.
func (r *Reader) vouchFor(items []request.Item) error {
	now := int64(0)
	if slices.ContainsFunc(items, func(it request.Item) bool {
		if it.ExpiresAt != 0 && now == 0 {
			now = r.c.env.Config.Latest()
		}
		return it.ExpiresAt != 0 && it.ExpiresAt <= now // only a primary expires entries
	}) {
		return ErrElsewhere
	}
	_, err := r.inspect(nil)
	return err
}

// Await waits until the Reader can read keys as of a version that read.Server.Lock has returned.
func (r *Reader) Await(ctx context.Context, v cluster.Version) error {
	if !r.c.isOf(v) {
		return ErrElsewhere
	}
	if !r.early { // otherwise the version need not be committed
		r.c.Committed(v)
	}
	return r.await(ctx, v.LSN(), false, r.patience(ctx))
}

// patience returns until when a read waits for changes to settle. The primary would wait for the
// same commit, and a run that turns to it pays a round trip for each further read. So the limit is
// only for a link that has failed.
func (r *Reader) patience(ctx context.Context) time.Time {
	longest := r.c.env.Config.Lease()
	if end, ok := ctx.Deadline(); ok {
		longest = min(longest, time.Until(end)/2)
	}
	return time.Now().Add(longest)
}

// await waits until a read of keys, or else a page, may show the log up to an LSN.
func (r *Reader) await(
	ctx context.Context, lsn cluster.LSN, isPage bool, deadline time.Time,
) error {
	if lsn == never {
		return ErrElsewhere
	}
	c := r.c
	var began time.Time
	var tick *time.Timer
	for {
		moved, shown := c.moved.Wait(), c.env.Link.Applied.Wait()
		at, err := r.inspect(nil)
		if !errors.Is(err, errUnsettled) && (err != nil || at.of(isPage) >= lsn) {
			return err
		}
		if tick == nil {
			defer trace.Begin(ctx, trace.Replica).End()
			began = time.Now()
			tick = time.NewTimer(minPause)
			defer tick.Stop()
			if !at.early {
				c.link.Prompt()
			}
		}
		select {
		case <-moved:
		case <-shown:
		case <-tick.C:
			if !time.Now().Before(deadline) || !c.isFit() {
				return ErrElsewhere
			}
			c.link.Prompt()
			tick.Reset(max(minPause, time.Since(began)/promptShare))
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// fetch calls f, which reads the store. Whatever is wrong with that, the primary may do better. If
// f may be slow, it runs in a task, so that a disk that hangs does not hold up the caller.
func (r *Reader) fetch(
	ctx context.Context, mayBeSlow bool, f func(context.Context) (page, error),
) (page, error) {
	var p page
	var err error
	if !mayBeSlow {
		if p, err = f(ctx); err != nil {
			return page{}, ErrElsewhere
		}
		return p, nil
	}
	var decided atomic.Bool // by whoever comes first: the task, or the caller that gives it up
	done := make(chan struct{})
	r.c.env.Tasks.Go(func(ctx context.Context) {
		defer close(done)
		p, err = f(ctx)
		if decided.Swap(true) {
			r.c.overdue.Add(-1)
		}
	})
	timer := time.NewTimer(maxFetch)
	defer timer.Stop()
	select {
	case <-done:
		if err != nil {
			return page{}, ErrElsewhere
		}
		return p, nil
	case <-timer.C:
	case <-ctx.Done():
	}
	if !decided.Swap(true) {
		r.c.overdue.Add(1)
	}
	return page{}, ErrElsewhere
}
