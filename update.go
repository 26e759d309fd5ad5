package kv

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/txn"
)

// Update changes a key depending on what it holds. f gets the entry and an empty batch, and adds
// what is to happen. If the key holds nothing, old.Exists is false. The batch may also change other
// keys of the same slot. If it stays empty, Update returns the version that f has seen. As
// always, b.Set removes the expiry and the mark of an entry, unless it gets KeepTTL and Evictable.
//
// Unlike in bbolt and Badger, Update is no transaction over any keys. That is [Node.Transact].
//
// If another writer changes the key first, f runs again. So f must have no effect except on b, and
// on variables that it sets anew each time. What its last run has added happens once, also in a
// failover. After ErrUnconfirmed it has happened once or not at all.
//
// An error of f is returned as it is, and nothing has happened. If a condition that f has added is
// not met, Update fails with ErrConflict.
//
// After two lost runs Update locks the key as Transact does, so every node gets its turn. Writers
// wait up to a second for that lock. A call whose f is too slow for that twice goes on without it.
// It then succeeds only if nobody changes the key during a run and a round trip; it tries until ctx
// ends.
//
// Many Updates of one key hold each other up. If they keep coming faster than they end, those that
// have waited for long fail with ErrOverloaded. For a counter, use Add.
//
// Update accepts AckInSync, AckLocal, LocalOnly and WriteVersion.
func (n *Node) Update(
	ctx context.Context, key []byte, f func(old Item, b *Batch) error, opts ...WriteOption,
) (Version, error) {
	ctx, c := n.newCall(ctx, "Update", key)
	defer c.recycle()
	if err := c.config.apply(opts, ofCalls&^anID); err != nil {
		return c.ends(Version{}, err)
	}
	if f == nil {
		return c.ends(Version{}, fmt.Errorf("%w: Update without a function", ErrInvalid))
	}
	u := update{n: n, key: key, localOnly: c.config.opts.LocalOnly}
	u.place = turn{of: n.turns, key: key}
	defer u.end()
	var b Batch
	for ; ; u.lost++ {
		old, err := u.read(ctx)
		if err != nil {
			return c.ends(Version{}, err)
		}
		b.Reset()
		c.trace.runs()
		if err := f(old, &b); err != nil {
			v, _ := c.ends(Version{}, nil)
			return v, err
		}
		if b.fault != nil || b.Len() == 0 {
			return c.ends(old.Version, b.fault)
		}
		unchanged := request.Op{Kind: request.OpRequire, Cond: request.CondVersion, Key: key,
			Version: old.Version}
		q := &c.config.request
		*q, c.config.opts.Request = request.Request{Source: request.DrawnID}, q
		v, err := u.write(ctx, slices.Insert(b.ops, 0, unchanged), c.config.opts)
		if !errors.Is(err, ErrConflict) || q.Refused != 0 {
			return c.ends(v, err)
		}
	}
}

// update is what one call of Update keeps from run to run.
type update struct {
	n         *Node
	key       []byte
	localOnly bool
	lost      int          // runs before this one
	place     turn         // among the Updates of this node
	lock      *txn.KeyLock // against all other writers; nil in the first run
}

// read begins a run. It returns what the key holds, or that it holds nothing.
func (u *update) read(ctx context.Context) (_ Item, err error) {
	if !u.place.wait(ctx, u.lost > 0) {
		return Item{}, u.n.n.Overload().Refuse(admit.Key, "")
	}
	if err := ctx.Err(); err != nil {
		return Item{}, err
	}
	var it request.Item
	locked := false
	if u.place.has && u.lost > 0 {
		if u.lock == nil {
			u.lock = u.n.n.Transactions.NewKeyLock(u.key, u.localOnly)
		}
		it, locked, err = u.lock.Take(ctx, u.lost)
	}
	if !locked && err == nil {
		it, err = u.n.n.Reads.Get(ctx, u.key, nil,
			request.ReadOptions{Linearizable: true, LocalOnly: u.localOnly})
	}
	if errors.Is(err, ErrNotFound) || err == nil && it.Version.IsZero() {
		return Item{Key: u.key}, nil
	}
	it.Key = u.key
	return item(it), err
}

func (u *update) write(
	ctx context.Context, ops []request.Op, o request.WriteOptions,
) (Version, error) {
	if u.lock == nil {
		return u.n.n.Writes.Write(ctx, ops, o)
	}
	return u.lock.Write(ctx, ops, o)
}

func (u *update) end() {
	if u.lock != nil {
		u.lock.End()
	}
	u.place.leave()
}
