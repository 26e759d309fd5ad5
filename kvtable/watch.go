package kvtable

import (
	"context"
	"iter"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
)

// Change is a committed change of a record, or one of the markers that a kv.Event can be. Each
// write of your code, a migration or kvctl is a change, and so is an expiry. What the table does to
// maintain a record is none, such as adding its keys to a new index or lengthening its time to live.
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
	return changesOf[T](t.core.Follow(ctx, n, prefix.core(), opts))
}

// Watch yields the changes of the records whose IDs begin with prefix, as Node.Watch with
// kv.AllGroups does. from is kv.Now, or the Position of a Change. It accepts kv.Progress. A record
// that cannot be decoded ends it with ErrSchema; that Change has the record's ID and Position.
func (t *Table[T]) Watch(
	ctx context.Context, n *kv.Node, prefix Key, from kv.Position, opts ...kv.WatchOption,
) iter.Seq2[Change[T], error] {
	return changesOf[T](t.core.Watch(ctx, n, prefix.core(), from, opts))
}

func changesOf[T any](f *table.Feed) iter.Seq2[Change[T], error] {
	return func(yield func(Change[T], error) bool) {
		var v T
		f.Run(&v, func(c *table.Event, err error) bool {
			change := Change[T]{
				ID:       publicKey(c.ID),
				Value:    v,
				Deleted:  c.Deleted,
				Expired:  c.Expired,
				Reset:    c.Reset,
				Complete: c.Complete,
				CutOff:   c.CutOff,
				Position: c.Position,
			}
			return yield(change, err)
		})
	}
}
