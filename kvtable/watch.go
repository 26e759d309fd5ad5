package kvtable

import (
	"context"
	"iter"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/keypart"
)

// Change is a committed change of a record, or one of the markers that a kv.Event can be. A record
// also changes, with the same value, when it gets its keys for an index.
type Change[T any] struct {
	ID      Key // zero: no record has changed; see Reset, Complete and kv.Progress
	Value   T   // zero if Deleted
	Deleted bool
	Expired bool // set with Deleted, if the record had expired
	// Reset and Complete are the markers of Follow: a new copy begins, and that copy is complete.
	Reset, Complete bool
	// CutOff is set only with kv.Progress: the watch has no contact with a group.
	CutOff bool
	// Position is where Watch continues after this change.
	Position kv.Position
}

// Follow yields the records whose IDs begin with prefix, and then their changes, as Node.Follow
// does. It accepts kv.Progress. A record that cannot be decoded ends it with ErrSchema.
func (t *Table[T]) Follow(
	ctx context.Context, n *kv.Node, prefix Key, opts ...kv.WatchOption,
) iter.Seq2[Change[T], error] {
	return t.changes(n.Reader(ctx), prefix, n.Follow(ctx, t.keys.Record(prefix.text), opts...))
}

// Watch yields the changes of the records whose IDs begin with prefix, as Node.Watch with
// kv.AllGroups does. from is kv.Now, or the Position of a Change. It accepts kv.Progress. A record
// that cannot be decoded ends it with ErrSchema; that Change has the record's ID and Position.
func (t *Table[T]) Watch(
	ctx context.Context, n *kv.Node, prefix Key, from kv.Position, opts ...kv.WatchOption,
) iter.Seq2[Change[T], error] {
	opts = append(slices.Clip(opts), kv.AllGroups())
	events := n.Watch(ctx, t.keys.Record(prefix.text), from, opts...)
	return t.changes(n.Reader(ctx), prefix, events)
}

func (t *Table[T]) changes(
	r kv.Reader, prefix Key, events iter.Seq2[kv.Event, error],
) iter.Seq2[Change[T], error] {
	return func(yield func(Change[T], error) bool) {
		if err := checkPrefixShape(t, r, t.keys, prefix); err != nil {
			yield(Change[T]{}, err)
			return
		}
		for e, err := range events {
			c := Change[T]{Deleted: e.Deleted, Expired: e.Expired, Reset: e.Reset,
				Complete: e.Complete, CutOff: e.CutOff, Position: e.Position()}
			if e.Key != nil {
				c.ID = Key{keypart.Untagged(string(e.Key[len(t.keys.Records()):]))}
			}
			if e.Value != nil && !e.Deleted {
				var rec *record
				rec, err = t.parse(kv.Item{Key: e.Key, Value: e.Value, Version: e.Version})
				if err == nil {
					c.Value, err = t.decode(rec)
				}
			}
			if !yield(c, err) || err != nil {
				return
			}
		}
	}
}
