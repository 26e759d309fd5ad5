package kvtable

import (
	"context"
	"iter"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/keypart"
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

// coreChange is kvtable.Change, which explains its fields, without the value.
type coreChange struct {
	ID               coreKey
	Deleted, Expired bool
	Reset, Complete  bool
	CutOff           bool
	Position         kv.Position
}

// Follow yields the records whose IDs begin with prefix, and then their changes, as Node.Follow
// does. It accepts kv.Progress. A record that cannot be decoded ends it with ErrSchema.
func (t *Table[T]) Follow(
	ctx context.Context, n *kv.Node, prefix Key, opts ...kv.WatchOption,
) iter.Seq2[Change[T], error] {
	return changesOf[T](t.core.follow(ctx, n, prefix.core(), opts))
}

// Watch yields the changes of the records whose IDs begin with prefix, as Node.Watch with
// kv.AllGroups does. from is kv.Now, or the Position of a Change. It accepts kv.Progress. A record
// that cannot be decoded ends it with ErrSchema; that Change has the record's ID and Position.
func (t *Table[T]) Watch(
	ctx context.Context, n *kv.Node, prefix Key, from kv.Position, opts ...kv.WatchOption,
) iter.Seq2[Change[T], error] {
	return changesOf[T](t.core.watch(ctx, n, prefix.core(), from, opts))
}

func changesOf[T any](f *feed) iter.Seq2[Change[T], error] {
	return func(yield func(Change[T], error) bool) {
		var v T
		f.run(&v, func(c *coreChange, err error) bool {
			return yield(Change[T]{publicKey(c.ID), v, c.Deleted, c.Expired, c.Reset, c.Complete,
				c.CutOff, c.Position}, err)
		})
	}
}

// feed has the events of the records with a prefix.
type feed struct {
	table  *table
	r      kv.Reader
	prefix coreKey
	events iter.Seq2[kv.Event, error]
}

func (t *table) follow(ctx context.Context, n *kv.Node, prefix coreKey, opts []kv.WatchOption) *feed {
	return &feed{t, n.Reader(ctx), prefix, n.Follow(ctx, t.keys.Record(prefix.text), opts...)}
}

func (t *table) watch(
	ctx context.Context, n *kv.Node, prefix coreKey, from kv.Position, opts []kv.WatchOption,
) *feed {
	opts = append(slices.Clip(opts), kv.AllGroups())
	return &feed{t, n.Reader(ctx), prefix, n.Watch(ctx, t.keys.Record(prefix.text), from, opts...)}
}

// run yields each change, after it has stored the value in v.
func (f *feed) run(v any, yield func(*coreChange, error) bool) {
	t := f.table
	var c coreChange
	if err := checkPrefixShape(t, f.r, t.keys, f.prefix); err != nil {
		yield(&c, err)
		return
	}
	for e, err := range f.events {
		c = coreChange{Deleted: e.Deleted, Expired: e.Expired, Reset: e.Reset,
			Complete: e.Complete, CutOff: e.CutOff, Position: e.Position()}
		setZero(v)
		if e.Key != nil {
			c.ID = coreKey{keypart.Untagged(string(e.Key[len(t.keys.Records()):]))}
		}
		if e.Value != nil && !e.Deleted {
			var rec *record
			rec, err = t.parse(kv.Item{Key: e.Key, Value: e.Value, Version: e.Version})
			if err == nil {
				err = t.decodeInto(v, rec)
			}
		}
		if !yield(&c, err) || err != nil {
			return
		}
	}
}
