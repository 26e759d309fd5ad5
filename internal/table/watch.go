package table

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// Event is kvtable.Change, which explains its fields, without the value.
type Event struct {
	ID               Key
	Deleted, Expired bool
	Reset, Complete  bool
	CutOff           bool
	Position         kv.Position
}

// Feed has the events of the records with a prefix.
type Feed struct {
	table  *Table
	r      kv.Reader
	prefix Key
	events iter.Seq2[kv.Event, error]
	opts   []kv.WatchOption
}

// progressInterval returns that of the option kv.Progress, or zero.
func (f *Feed) progressInterval() time.Duration {
	for _, o := range f.opts {
		if p, ok := o.(interface{ Interval() time.Duration }); ok {
			return p.Interval()
		}
	}
	return 0
}

// Follow returns the feed of kvtable's Table.Follow.
func (t *Table) Follow(ctx context.Context, n *kv.Node, prefix Key, opts []kv.WatchOption) *Feed {
	events := n.Follow(ctx, t.Keys.Record(prefix.Text), opts...)
	return &Feed{t, n.Reader(ctx), prefix, events, opts}
}

// Watch returns the feed of kvtable's Table.Watch.
func (t *Table) Watch(
	ctx context.Context, n *kv.Node, prefix Key, from kv.Position, opts []kv.WatchOption,
) *Feed {
	opts = append(slices.Clip(opts), kv.AllGroups())
	events := n.Watch(ctx, t.Keys.Record(prefix.Text), from, opts...)
	return &Feed{t, n.Reader(ctx), prefix, events, opts}
}

// Run yields each change, after it has stored the value in v. It skips the writes that only
// maintain a record.
func (f *Feed) Run(v any, yield func(*Event, error) bool) {
	t := f.table
	var c Event
	if err := CheckPrefixShape(t, f.r, t.Keys, f.prefix); err != nil {
		yield(&c, err)
		return
	}
	// While Follow makes its copy, an event may be the only one for its record, whoever wrote that.
	isCopying := false
	interval := f.progressInterval()
	age := clock.Start().Elapsed
	var nextProgress time.Duration // the age from which a skipped event is reported as progress
	for e, err := range f.events {
		isCopying = e.Reset || (isCopying && !e.Complete)
		c = Event{Deleted: e.Deleted, Expired: e.Expired, Reset: e.Reset,
			Complete: e.Complete, CutOff: e.CutOff, Position: e.Position()}
		SetZero(v)
		if e.Key != nil {
			c.ID = Key{keypart.Untagged(string(e.Key[len(t.Keys.Records()):]))}
		}
		if e.Value != nil && !e.Deleted {
			var rec *format.Record
			rec, err = t.Parse(kv.Item{Key: e.Key, Value: e.Value, Version: e.Version})
			if err == nil && rec.IsMaintenance && !isCopying {
				// The node takes this event for delivered, and so reports no progress itself.
				if interval <= 0 || age() < nextProgress {
					continue
				}
				nextProgress = age() + interval
				c = Event{Position: c.Position}
			} else if err == nil {
				err = t.DecodeInto(v, rec)
			}
		}
		if !yield(&c, err) || err != nil {
			return
		}
	}
}
