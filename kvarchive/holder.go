package kvarchive

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/packed"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvlock"
)

// A holder whose attempts have failed so often, and for so long, lets another host try.
const (
	giveUpAfterTries = 3
	giveUpAfter      = time.Minute
)

// maxMarkerAge is how old the marker of a cluster without writes becomes. The marker is all that such
// a cluster stores, so this is also how soon it notices that the store refuses writes.
const maxMarkerAge = time.Minute

// holder is the work of one host while it has the lock. One goroutine makes the cuts, and owns most
// fields. Others merge, check and sweep, so that no cut waits for that. They read its plan, and
// report their findings.
type holder struct {
	*archive
	lock  *kvlock.Lock
	end   context.CancelCauseFunc // gives the lock up
	tasks sync.WaitGroup

	plan     atomic.Pointer[plan] // nil until the holder has taken over
	glanced  atomic.Pointer[plan] // the last one whose full files were there
	findings findings
	untidy   chan struct{} // a failed attempt, or the last holder, may have left files

	losses   atomic.Pointer[losses]    // nil before its first sweep
	reviewed atomic.Pointer[time.Time] // review.Covers; nil until that is known
	suspect  atomic.Bool               // damage was mended, so a review is due

	attempt attempt // the latest
	state   state
	last    manifest        // state.Manifest
	unsent  bool            // last has yet to be stored
	mended  bool            // last has replaced a broken chain
	marked  clock.Stopwatch // since the marker was last stored
	news    news
	// outdated are losses that were counted before the store lost all its files.
	outdated *losses
	packer   packed.Packer
	counts   counts
	// seen has, for groups without changes, the version up to which that is known. The archive's
	// own writes go on, so the version of a chain would soon be out of the log's reach.
	seen  map[cluster.GroupID]kv.Version
	merge *merge // that runs, or has ended and waits for a cut; may be nil
	// No merge begins within mergePause after one has failed.
	mergeFailed clock.Stopwatch
	mergePause  time.Duration
	voided      map[cluster.GroupID]int // merges in a row that were void
}

// hold makes cuts while it has the lock, and returns why it has stopped.
func (a *archive) hold(ctx context.Context, l *kvlock.Lock) error {
	ctx, end := context.WithCancelCause(ctx)
	h := &holder{archive: a, lock: l, end: end, untidy: make(chan struct{}, 1),
		attempt: attempt{token: l.Token(), writer: randomWord()},
		packer:  packed.Packer{Cipher: a.Cipher}, seen: map[cluster.GroupID]kv.Version{},
		counts: counts{steps: map[cluster.GroupID]uint64{}}, voided: map[cluster.GroupID]int{}}
	h.findings.wake = make(chan struct{}, 1)
	defer h.tasks.Wait()
	defer end(nil)
	ctx = onHang(ctx, func(err error) { h.findings.reportSure("a check or a merge is stuck", err) })
	// The lock becomes free even while this host is stuck in a call of the store.
	h.tasks.Go(func() {
		select {
		case <-l.Context().Done():
			end(context.Cause(l.Context()))
		case <-ctx.Done():
		}
		if cause := context.Cause(ctx); errors.Is(cause, errHangs) {
			h.tellHang(context.WithoutCancel(ctx), cause)
		}
		_ = l.Release(ctx) // or it expires
	})
	// The cuts of format 1 are of another timeline. Their news have no WarnAfter.
	if n, _ := a.readNews(ctx); n.WarnAfter > 0 {
		h.news = n
	}
	h.tasks.Go(func() { h.keepSweeping(ctx) })
	h.tasks.Go(func() { h.keepGlancing(ctx) })
	h.tasks.Go(func() { h.keepChecking(ctx) })
	h.tasks.Go(func() { h.keepReviewing(ctx) })
	if a.isReadableByDefault() {
		h.tasks.Go(func() { h.keepAskingForKeys(ctx) })
	}
	a.log.Info("this host keeps the archive", "token", l.Token())
	h.keepCutting(ctx)
	return context.Cause(ctx)
}

func (h *holder) keepCutting(ctx context.Context) {
	failures, lastGood := 0, clock.Start()
	for ctx.Err() == nil {
		began := clock.Start()
		pinned, err := h.try(ctx)
		if ctx.Err() != nil {
			return
		}
		pause := h.Every - began.Elapsed()
		failures++
		if err == nil {
			failures, lastGood = 0, clock.Start()
			h.beginMerge(ctx)
		} else {
			log := h.log.Warn
			passes := kv.Retryable(err) || errors.Is(err, kv.ErrVersionGone)
			if failures == 1 && passes { // each restart of a host may cost one cut
				log = h.log.Info
			}
			log("a cut of the archive has failed", "error", err)
			if !wasInterrupted(err) {
				// So the primaries keep old entries for a bad store for half of the time at most.
				pause = max(pause, pinned)
			}
		}
		if err != nil || h.attempt.count == 1 || h.mended {
			signal(h.untidy)
		}
		if h.mended { // it is now settled which cuts the damage has cost
			h.mended = false
			h.suspect.Store(true)
		}
		h.tell(ctx, err)
		_ = wait.SleepOrWake(ctx, pause, h.findings.wake)
		if failures >= giveUpAfterTries && lastGood.Elapsed() >= giveUpAfter {
			h.end(err)
		}
	}
}

// wasInterrupted reports whether a cut has failed because a node has stopped or the groups have
// changed. The store is not at fault then, and the next cut will probably succeed.
func wasInterrupted(err error) bool {
	return errors.Is(err, kv.ErrVersionGone) || errors.Is(err, kv.ErrRecovering) ||
		errors.Is(err, errNewGroup)
}

func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// try makes one cut, after all that must precede it. It returns for how long the primaries have
// kept their captures.
func (h *holder) try(ctx context.Context) (pinned time.Duration, err error) {
	ctx, limit, stop := h.withDeadline(onHang(ctx, func(err error) {
		if err != nil {
			h.end(err)
		}
	}), func() { h.end(errHangs) })
	defer stop()
	if _, err := hook.NodeOf(h.node).KnownTime(ctx); err != nil { // a cut is found by its time
		return 0, err
	}
	if h.plan.Load() == nil {
		err = h.takeOver(ctx)
	} else {
		err = h.heed(ctx)
	}
	if err != nil {
		return 0, err
	}
	if err := h.forgetFuture(ctx); err != nil {
		return 0, err
	}
	if err := h.lookAhead(ctx); err != nil {
		return 0, err
	}
	h.plan.Store(h.newPlan())
	if len(h.state.Broken) > 0 {
		h.tell(ctx, nil) // the full file may take long
	} else if err := h.sendManifest(ctx); err != nil {
		return 0, err
	}
	if h.restoredAt() != h.state.Restored {
		h.end(errRestored)
		return 0, errRestored
	}
	h.attempt.count++
	c := newCut(h, limit)
	m, err := c.make(ctx)
	if errors.Is(err, errNewGroup) {
		c = newCut(h, limit)
		m, err = c.make(ctx)
	}
	if err == nil && c.changed {
		if err = h.commit(ctx, m); err != nil {
			return 0, err // no plan: the cut may count
		}
	}
	if err == nil {
		c.settle()
	}
	h.plan.Store(h.newPlan())
	switch {
	case err == nil && c.changed:
		err = h.sendManifest(ctx)
	case err == nil && h.marked.Elapsed() >= min(h.Keep/10, maxMarkerAge):
		err = h.sendMarker(ctx, m.Began)
	}
	if err == nil {
		h.news.LastCut = m.Began
	}
	return c.pinned, err
}

// sendManifest stores the marker first, so that no cut is in the store without that a copy of the
// cluster sees it.
func (h *holder) sendManifest(ctx context.Context) error {
	if !h.unsent {
		return nil
	}
	until := h.last.Began
	if h.news.LastCut.After(until) {
		until = h.news.LastCut
	}
	err := h.sendMarker(ctx, until)
	if err == nil {
		err = h.store.Put(ctx, h.last.object(), bytes.NewReader(h.state.Manifest))
	}
	if err == nil {
		h.unsent, h.news.LastCut = false, until
		h.plan.Store(h.newPlan())
	}
	return err
}

func (h *holder) sendMarker(ctx context.Context, until time.Time) error {
	text, err := seal(marker{h.last.Number, h.last.Attempt, until})
	if err == nil {
		err = h.store.Put(ctx, markerObject(h.state.Timeline), bytes.NewReader(text))
	}
	if err == nil {
		h.marked = clock.Start()
	}
	return err
}
