package rawqueue

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/expiry"
)

// The cluster believes a wrong clock if it is the only one, or if most voters share it. What was
// stamped by a clock that was ahead would wait for that time. This file brings it back.

// ClockSlack is more than the cluster's time can differ between two hosts.
const ClockSlack = 2 * time.Second

// healBatch is how many jobs or series one step looks at. Their values fit into one GetMany.
const healBatch = 8

// LeaseValue returns what the key of a consumer holds: its TTL in milliseconds.
func LeaseValue(ttl time.Duration) []byte {
	return strconv.AppendInt(nil, ttl.Milliseconds()+1, 10) // never less than the store makes of it
}

// HealLeases shortens the leases that last longer than their consumers have asked for.
func (q Queue) HealLeases(ctx context.Context, n *kv.Node) error {
	for it, err := range n.Reader(ctx).Scan(q.Key(Consumers)) {
		if millis, _ := strconv.ParseInt(string(it.Value), 10, 64); err == nil {
			err = expiry.Shorten(ctx, n, it, time.Duration(millis)*time.Millisecond)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// HealSeries mends each series whose run does not wait where it should. That also replaces a run
// which somebody has deleted by its key.
func (q Queue) HealSeries(ctx context.Context, n *kv.Node) error {
	var all []Series
	var places []string
	for p, err := range q.AllSeries(n.Reader(ctx)) {
		if err != nil {
			return err
		}
		p.Value = nil
		all, places = append(all, p), append(places, waitingPlace(p.Job, p.Period))
	}
	for some := range slices.Chunk(places, healBatch) {
		runs, err := n.GetMany(ctx, q.keys(some))
		for i := 0; err == nil && i < len(runs); i++ {
			if p := all[i]; !runs[i].Exists() || p.Period.After(p.upcoming(n.Now())) {
				err = n.Transact(ctx, func(tx *kv.Tx) error { return q.healSeries(tx, p.Name) })
			}
		}
		if all = all[len(some):]; err != nil {
			return err
		}
	}
	return nil
}

func (q Queue) healSeries(tx *kv.Tx, name string) error {
	p, run, err := q.seriesWithRun(tx, name)
	if err != nil {
		return err
	}
	return q.mend(tx, p, run)
}

// HealJobs brings back the jobs that were put without a delay, or have begun a pause, while a clock
// was ahead. It reads the keys of all jobs that are not due.
//
// A job that was put with a delay keeps its time. The present clock may be the wrong one, and such
// a job must not start early.
func (q Queue) HealJobs(ctx context.Context, n *kv.Node) error {
	soon := n.Now().Add(ClockSlack)
	for _, kind := range (Filter{State: IsWaiting}).Kinds() {
		for after := kind; after != ""; {
			page, err := q.places(n.Reader(ctx), kind, kv.After(q.Key(after)), kv.Limit(sample))
			if err != nil {
				return err
			}
			if after = ""; len(page) == sample {
				after = pastDue(page[sample-1], soon)
			}
			page = slices.DeleteFunc(page, func(place string) bool {
				return DueOf(place).Before(soon) || !IsPrompt(place) && isFirstWait(place)
			})
			for some := range slices.Chunk(page, healBatch) {
				err := n.Transact(ctx, func(tx *kv.Tx) error { return q.healJobs(tx, some) })
				if err != nil {
					return err
				}
			}
		}
	}
	return q.healTurns(ctx, n, soon)
}

// pastDue returns where a scan goes on behind a waiting job, if it wants none that is due by a
// time.
func pastDue(place string, by time.Time) string {
	end := strings.LastIndexByte(place, '/')
	return max(place, place[:max(0, end-dueDigits)]+dueText(by))
}

// healTurns rings the bells of the lanes that got in line at a time in the future. All others would
// keep passing them.
func (q Queue) healTurns(ctx context.Context, n *kv.Node, soon time.Time) error {
	turns, err := q.places(n.Reader(ctx), Turns, kv.After(q.Key(Turns+dueText(soon))))
	for _, turn := range turns {
		if _, prompt := Timing(turn); prompt && err == nil {
			_, err = n.Add(ctx, q.Key(Bells+string(LaneAt(turn))), 1, reserve...)
		}
	}
	return err
}

func (q Queue) healJobs(tx *kv.Tx, places []string) error {
	items, err := tx.Peek().GetMany(q.keys(places)) // most of them are as they should be
	if err != nil {
		return err
	}
	for i, it := range items {
		j, now := JobAt(places[i], it.Value), tx.Now()
		since := time.UnixMilli(j.Since)
		if IsPrompt(j.Place) {
			since = DueOf(j.Place)
		}
		if !it.Exists() || j.Unknown || since.Sub(now) < ClockSlack {
			continue
		} else if j, err = q.read(tx, j.Place); err != nil {
			return err
		} else if j.State() == IsWaiting {
			q.move(tx, j, now.Add(DueOf(j.Place).Sub(since)), reserve)
		}
	}
	return nil
}
