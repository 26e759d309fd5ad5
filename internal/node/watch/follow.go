package watch

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
)

// Follow asks each group for its commit point, scans, asks again, and watches from the first point.
// The copy is complete at the second one. The highest version of the scan would not do: the scan
// also shows deletions, by leaving keys out, and these have no version in it.

// errCopyInDoubt makes Follow begin again. A forced failover may have dropped what the scan has
// shown, and no event would correct that. After the copy is complete, that shows as a gap.
var errCopyInDoubt = errors.New("the primary of a slot has changed while the keys were copied")

// Follow yields the entries with a prefix and then their changes. It begins again after a gap.
func (svc *Service) Follow(ctx context.Context, prefix []byte, o Options) iter.Seq2[Event, error] {
	return svc.events(ctx, func(ctx context.Context, yield func(Event) bool) error {
		if err := cmp.Or(checkPrefix(prefix), svc.state.Refusal()); err != nil {
			return err
		}
		prefix := bytes.Clone(prefix)
		pause := backoff{svc: svc}
		var alarm time.Time
		for {
			w := svc.newGroupsWatch(prefix, o, func(e Event) bool {
				if e.Complete {
					pause.last = 0
				}
				return yield(e)
			})
			w.alarm, w.last = alarm, Position{From: FromNowhere}
			err := w.follow(ctx)
			if err == errConsumerLeft {
				return err
			}
			if err := w.await(ctx, func(ctx context.Context) error {
				return pause.after(ctx, err, svc.state.Moved.Wait())
			}); err != nil {
				return err
			}
			alarm = w.alarm
			svc.logger.Debug("Follow begins again", "error", err)
		}
	})
}

// follow makes one copy, and keeps it up to date for as long as it can.
func (w *groupsWatch) follow(ctx context.Context) error {
	v, err := w.coveringView()
	if err != nil {
		return err
	}
	if w.at, err = w.askPlaces(ctx, v); err != nil {
		return err
	}
	if !w.yield(Event{Reset: true}) {
		return errConsumerLeft
	}
	if err := w.copyEntries(ctx, v); err != nil {
		return err
	}
	w.alarm = time.Time{}
	after, err := w.askPlaces(ctx, v)
	if err != nil {
		return err
	}
	w.goals = map[cluster.GroupID]Place{}
	for _, p := range after.Groups {
		switch before := w.at.of(p.Group); {
		case p.epoch != before.epoch:
			return errCopyInDoubt
		case p.At != before.At:
			w.goals[p.Group] = p
		}
	}
	return w.run(ctx)
}

// coveringView returns the present view if, by that view, all keys with the prefix can be followed.
func (w *groupsWatch) coveringView() (cluster.View, error) {
	v := w.svc.coord.View()
	for slot := range v.Unowned().Intersect(w.slots).All() {
		return v, &kverr.MovedError{Slot: slot}
	}
	return v, nil
}

// copyEntries yields what a linearizable scan shows.
func (w *groupsWatch) copyEntries(ctx context.Context, v cluster.View) (err error) {
	o := request.ScanOptions{ReadOptions: request.ReadOptions{Linearizable: true}, Slot: -1,
		KeysOnly: w.o.KeysOnly}
	o.PastIntents = true // the watch shows their resolves
	r := routing.New(v)
	w.svc.scan(ctx, w.prefix, o, func(it request.Item, failed error) bool {
		switch owner, _ := r.To(cluster.KeySlot(it.Key)); {
		case failed != nil:
			err = failed
		case !v.Groups[owner.Group].Continues(it.Version.Group()):
			err = errCopyInDoubt
		case !w.yield(Event{Key: it.Key, Value: it.Value, Version: it.Version,
			ExpiresAt: it.ExpiresAt, Next: Position{From: FromNowhere}}):
			err = errConsumerLeft
		}
		return err == nil
	})
	return err
}
