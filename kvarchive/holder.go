package kvarchive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvlock"
)

// A holder whose attempts have failed so often, and for so long, lets another host try.
const (
	giveUpAfterTries = 3
	giveUpAfter      = time.Minute
)

var (
	errHangs    = errors.New("a call of the store ignores its context")
	errRestored = errors.New("the cluster was restored")
)

// state is what a holder leaves to the next one, in a key of the cluster.
type state struct {
	Timeline string    `json:"timeline"`
	Since    time.Time `json:"since"`
	Restored int64     `json:"restored"` // restoredAt, when the timeline began
	// Manifest is that of the last cut. Its files are in the store, but it may not be there yet.
	Manifest json.RawMessage `json:"manifest,omitempty"`
}

// holder is the work of one host while it has the lock. Only plan and untidy are shared with the
// goroutine that sweeps.
type holder struct {
	*archive
	lock *kvlock.Lock
	end  context.CancelCauseFunc // gives the lock up

	attempt attempt // the latest
	state   state
	last    manifest // state.Manifest
	unsent  bool     // last has yet to be stored
	chains  []chain  // those of last that the store has whole
	news    news

	plan   atomic.Pointer[plan] // nil until the holder has taken over
	untidy chan struct{}        // a failed attempt, or the last holder, may have left files
}

// hold makes cuts while it has the lock, and returns why it has stopped.
func (a *archive) hold(ctx context.Context, l *kvlock.Lock) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	// The lock becomes free even while this host is stuck in a call of the store.
	tasks.Go(func() {
		select {
		case <-l.Context().Done():
			end(context.Cause(l.Context()))
		case <-ctx.Done():
		}
		_ = l.Release(ctx) // or it expires
	})
	h := &holder{archive: a, lock: l, end: end, untidy: make(chan struct{}, 1),
		attempt: attempt{token: l.Token(), writer: randomWord()}}
	h.news, _ = a.readNews(ctx)
	tasks.Go(func() { h.keepSweeping(ctx) })
	a.log.Info("this host keeps the archive", "token", l.Token())
	h.keepCutting(ctx)
	return context.Cause(ctx)
}

func (h *holder) keepCutting(ctx context.Context) {
	failures, lastGood := 0, time.Now()
	for ctx.Err() == nil {
		began := time.Now()
		rest, err := h.try(ctx)
		if ctx.Err() != nil {
			return
		}
		if failures++; err == nil {
			failures, lastGood = 0, time.Now()
		} else {
			h.log.Warn("a cut of the archive has failed", "error", err)
		}
		if err != nil || h.attempt.count == 1 {
			select {
			case h.untidy <- struct{}{}:
			default:
			}
		}
		h.tell(ctx, err)
		_ = wait.Sleep(ctx, max(rest, h.Every-time.Since(began)))
		if failures >= giveUpAfterTries && time.Since(lastGood) >= giveUpAfter {
			h.end(err)
		}
	}
}

// try makes one cut, after all that must precede it. It returns how long to rest.
func (h *holder) try(ctx context.Context) (rest time.Duration, err error) {
	defer time.AfterFunc(h.Timeout+stallLimit, func() { h.end(errHangs) }).Stop()
	ctx, cancel := context.WithTimeoutCause(ctx, h.Timeout,
		fmt.Errorf("%w: a cut may take %v (Options.Timeout)", context.DeadlineExceeded, h.Timeout))
	defer cancel()
	if h.plan.Load() == nil {
		if err := h.takeOver(ctx); err != nil {
			return 0, err
		}
		h.publishPlan()
	}
	if err := h.sendManifest(ctx); err != nil {
		return 0, err
	}
	if h.restoredAt() != h.state.Restored {
		h.end(errRestored)
		return 0, errRestored
	}
	h.attempt.count++
	c := newCut(h)
	m, err := c.make(ctx)
	if err == nil {
		if err = h.commit(ctx, m); err != nil {
			return 0, err // no plan: the cut may count
		}
	}
	h.publishPlan()
	if err == nil {
		err = h.sendManifest(ctx)
	}
	return c.rest(err), err
}

// takeOver goes on where the last holder has stopped, as far as the store agrees with the cluster.
func (h *holder) takeOver(ctx context.Context) error {
	text, err := h.node.Get(ctx, h.key("state"), kv.Linearizable())
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	h.state, h.last, err = decodeState(text)
	switch {
	case err != nil:
		return h.beginTimeline(ctx, "the cluster knows of no earlier cut")
	case h.state.Restored != h.restoredAt():
		return h.beginTimeline(ctx, errRestored.Error())
	}
	p := plan{timeline: h.state.Timeline, last: h.last, chains: h.last.Chains, done: h.attempt}
	found, err := p.inspect(ctx, h.store, time.Time{})
	switch {
	case errors.Is(err, errForeignCut):
		return h.beginTimeline(ctx, err.Error())
	case err != nil:
		return err
	}
	h.chains = nil
	for _, c := range p.chains {
		if _, err := c.resolve(found.files); err != nil {
			h.log.Warn("the archive is damaged, so a group is saved in full", "error", err)
			continue
		}
		h.chains = append(h.chains, c)
	}
	// Even a manifest that is there is stored again. That makes it durable, and updates the news.
	h.unsent = len(h.chains) > 0 && len(h.chains) == len(p.chains)
	return nil
}

func decodeState(text []byte) (s state, last manifest, err error) {
	if err = json.Unmarshal(text, &s); err == nil && s.Manifest != nil {
		last, err = decodeManifest(s.Manifest)
	}
	if err == nil && (!validPart(s.Timeline) || s.Manifest != nil && last.Timeline != s.Timeline) {
		err = errors.New("the state names no timeline, or two")
	}
	return s, last, err
}

// beginTimeline leaves all that the store has as it is.
func (h *holder) beginTimeline(ctx context.Context, why string) error {
	h.state = state{Timeline: newTimeline(), Since: time.Now(), Restored: h.restoredAt()}
	h.last, h.chains, h.unsent, h.news = manifest{}, nil, false, news{}
	if err := h.saveState(ctx); err != nil {
		return err
	}
	h.log.Info("the archive begins a timeline", "timeline", h.state.Timeline, "reason", why)
	return nil
}

// commit makes a cut count, whose files are stored.
func (h *holder) commit(ctx context.Context, m manifest) (err error) {
	if h.state.Manifest, err = json.Marshal(m); err != nil {
		return err
	}
	h.last, h.chains, h.unsent = m, m.Chains, true
	return h.saveState(ctx)
}

// saveState gives the lock up if it fails. The write may still arrive, but not after the lock is
// free. So only the next holder can know the state.
func (h *holder) saveState(ctx context.Context) error {
	err := h.write(ctx, "state", h.state)
	if err != nil {
		h.end(err)
	}
	return err
}

func (h *holder) write(ctx context.Context, key string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	var b kv.Batch
	h.lock.Guard(&b)
	b.Set(h.key(key), text)
	_, err = h.node.Write(ctx, &b)
	return err
}

func (h *holder) sendManifest(ctx context.Context) error {
	if !h.unsent {
		return nil
	}
	if err := h.store.Put(ctx, h.last.object(), bytes.NewReader(h.state.Manifest)); err != nil {
		return err
	}
	h.unsent, h.news.LastCut = false, h.last.Began
	return nil
}

// tell lets all hosts know how an attempt has ended.
func (h *holder) tell(ctx context.Context, failure error) {
	h.news.Holder, h.news.Failure = h.node.Status().ID, survey.Text(failure)
	if h.news.Restored = h.restoredAt(); h.state.Timeline != "" {
		h.news.Restored, h.news.Since = h.state.Restored, h.state.Since
	}
	ctx, cancel := context.WithTimeout(ctx, lockTTL)
	defer cancel()
	_ = h.write(ctx, "news", h.news) // otherwise the age grows, which is the alarm
}

func (h *holder) publishPlan() {
	h.plan.Store(&plan{timeline: h.state.Timeline, last: h.last, chains: h.chains, done: h.attempt,
		maxGap: max(h.Keep/4, 2*h.Every)})
}
