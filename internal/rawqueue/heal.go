package rawqueue

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/expiry"
)

// The cluster believes a wrong clock if it is the only one, or if most voters share it. What was
// stamped by a clock that was ahead would wait for that time. This file brings it back.
//
// A stamp in the future may as well be right, and the present clock slow. So healing only does what
// is right in both cases: it ends a pause that has really passed, and starts a period that has
// never run and whose beginning the consumer has seen.

// ClockSlack is more than the cluster's time can differ between two hosts.
const ClockSlack = 2 * time.Second

const (
	// healBatch is how many jobs one step looks at. Their values fit into one GetMany.
	healBatch = 8
	// seriesPerPass is how many series a pass looks at that is not full. So the routine checks cost
	// the same however many series a queue has.
	seriesPerPass = 64
)

// Healing is one pass of Heal.
type Healing struct {
	// Steady is since when the consumer has seen the time run without a jump.
	Steady time.Time
	Full   bool   // look at all series, and at the jobs that are not due
	Cursor string // where the last pass that was not full has stopped; Heal moves it
	// MarkCursor is the same for the marks of failing jobs, which no pass reads in full.
	MarkCursor string
	// Again is set by Heal: the earliest time at which a full pass will find more to do, or zero.
	Again time.Time
}

func (h *Healing) againAt(t time.Time) {
	if h.Again.IsZero() || t.Before(h.Again) {
		h.Again = t
	}
}

// Heal looks for leases, series, marks and jobs that a wrong clock or an operator has left stuck.
func (q Queue) Heal(ctx context.Context, n *kv.Node, h *Healing) error {
	err := errors.Join(q.healLeases(ctx, n), q.healAllSeries(ctx, n, h), q.healMarks(ctx, n, h))
	if h.Full {
		err = errors.Join(err, q.healAllJobs(ctx, n, h))
	}
	return err
}

// LeaseValue returns what the key of a consumer holds: its TTL in milliseconds.
func LeaseValue(ttl time.Duration) []byte {
	return strconv.AppendInt(nil, ttl.Milliseconds()+1, 10) // never less than the store makes of it
}

// healLeases shortens the leases that last longer than their consumers have asked for.
func (q Queue) healLeases(ctx context.Context, n *kv.Node) error {
	for it, err := range n.Reader(ctx).Scan(q.Key(Consumers)) {
		millis, _ := strconv.ParseInt(string(it.Value), 10, 64)
		if err == nil {
			err = expiry.Shorten(ctx, n, it, time.Duration(millis)*time.Millisecond)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// healAllSeries mends each series whose run does not wait where it should. That also replaces a run
// which somebody has deleted by its key.
func (q Queue) healAllSeries(ctx context.Context, n *kv.Node, h *Healing) error {
	after, opts := "", []kv.ScanOption(nil)
	if !h.Full {
		after = h.Cursor
		h.Cursor = ""
		opts = []kv.ScanOption{kv.Limit(seriesPerPass)}
	}
	var batch []Series
	count, size := 0, 0
	for p, err := range q.seriesAfter(n.Reader(ctx), after, opts...) {
		if err != nil {
			return err
		} else if p.isActive() {
			batch, size = append(batch, p), size+len(p.Value)
		}
		count++
		if !h.Full && count == seriesPerPass {
			h.Cursor = p.qkeys[0]
			break
		} else if len(batch) == sample || size > claimBytes {
			if err := q.checkSeries(ctx, n, batch, h); err != nil {
				return err
			}
			batch, size = nil, 0
		}
	}
	return q.checkSeries(ctx, n, batch, h)
}

// checkSeries finds with one read which series need a transaction.
func (q Queue) checkSeries(ctx context.Context, n *kv.Node, batch []Series, h *Healing) error {
	if len(batch) == 0 {
		return nil
	}
	qkeys := make([]string, len(batch))
	for i, p := range batch {
		qkeys[i] = waitingKey(p.Job, p.Period)
	}
	runs, err := n.GetMany(ctx, q.keys(qkeys))
	for i := 0; err == nil && i < len(runs); i++ {
		if p := batch[i]; !runs[i].Exists() || p.hasStrayed() ||
			!h.missedPeriod(p, n.Now()).IsZero() {
			err = n.Transact(ctx, func(tx *kv.Tx) error { return q.healSeries(tx, p.Name, h) })
		}
	}
	return err
}

// missedPeriod returns a period that has begun while the run of its series waits for a later one,
// or the zero time. If such a period is still to come, it asks for a pass at that time.
func (h *Healing) missedPeriod(p Series, now time.Time) (none time.Time) {
	if !p.isActive() || !p.isAhead(now) {
		return none
	}
	first := p.after(h.Steady)
	if !first.Before(p.Period) {
		return none
	} else if first.After(now) {
		h.againAt(first)
		return none
	}
	return first
}

func (q Queue) healSeries(tx *kv.Tx, name SeriesName, h *Healing) error {
	p, run, err := q.seriesWithRun(tx, name)
	if err != nil {
		return err
	}
	missed := h.missedPeriod(p, tx.Now())
	if missed.IsZero() {
		return q.mend(tx, p, run)
	} else if run.State() == IsRunning {
		h.againAt(tx.Now())
		return nil
	} else if run.State() == IsWaiting {
		q.discard(tx, run)
	}
	p.Ended, p.Latest = time.Time{}, tx.Now().UTC()
	p.reopen(missed)
	return q.begin(tx, p, missed)
}

// healAllJobs brings back the jobs that were put without a delay, or have begun a pause, while a
// clock was ahead. It reads the keys of all jobs that are not due.
//
// A job that was put with a delay keeps its time. The present clock may be the wrong one, and such
// a job must not start early.
func (q Queue) healAllJobs(ctx context.Context, n *kv.Node, h *Healing) error {
	soon := n.Now().Add(ClockSlack)
	for _, kind := range (Filter{State: IsWaiting}).Kinds() {
		for after := kind; after != ""; {
			page, err := q.queueKeys(n.Reader(ctx), kind, kv.After(q.Key(after)), kv.Limit(sample))
			if err != nil {
				return err
			}
			after = ""
			if len(page) == sample {
				after = pastDue(page[sample-1], soon)
			}
			page = slices.DeleteFunc(page, func(qkey string) bool {
				return DueOf(qkey).Before(soon) || !IsPrompt(qkey) && isFirstWait(qkey)
			})
			for some := range slices.Chunk(page, healBatch) {
				err := n.Transact(ctx, func(tx *kv.Tx) error { return q.healJobs(tx, some, h) })
				if err != nil {
					return err
				}
			}
		}
	}
	return q.healRunQueue(ctx, n, soon)
}

// pastDue returns where a scan goes on behind a waiting job, if it wants none that is due by a
// time.
func pastDue(qkey string, by time.Time) string {
	end := strings.LastIndexByte(qkey, '/')
	return max(qkey, qkey[:max(0, end-dueDigits)]+dueText(by))
}

// healRunQueue sets the ready flags of the lanes that were enqueued at a time in the future. All
// others would keep passing them.
func (q Queue) healRunQueue(ctx context.Context, n *kv.Node, soon time.Time) error {
	entries, err := q.queueKeys(n.Reader(ctx), RunQueue, kv.After(q.Key(RunQueue+dueText(soon))))
	for _, entry := range entries {
		if _, prompt := Timing(entry); prompt && err == nil {
			_, err = n.Add(ctx, q.Key(ReadyFlags+string(LaneAt(entry))), 1, reserve...)
		}
	}
	return err
}

func (q Queue) healJobs(tx *kv.Tx, qkeys []string, h *Healing) error {
	items, err := tx.Peek().GetMany(q.keys(qkeys)) // most of them are as they should be
	if err != nil {
		return err
	}
	for i, it := range items {
		j, now := JobAt(qkeys[i], it.Value), tx.Now()
		since := time.UnixMilli(j.Since)
		if IsPrompt(j.QueueKey) {
			since = DueOf(j.QueueKey)
		}
		if !it.Exists() || j.Unknown || since.Sub(now) < ClockSlack {
			continue
		}
		// The pause began before the time last jumped. Since is rounded down to a millisecond.
		pause := DueOf(j.QueueKey).Sub(since).Truncate(time.Millisecond)
		if over := h.Steady.Add(pause); pause > 0 && over.After(now) {
			h.againAt(over)
		} else if j, err = q.read(tx, j.QueueKey); err != nil {
			return err
		} else if j.State() == IsWaiting {
			q.move(tx, j, now.Add(min(pause, 0)), reserve)
		}
	}
	return nil
}
