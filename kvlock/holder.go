package kvlock

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"strconv"
	"time"

	"github.com/hessonite/kv"
)

// Info says who has a lock. The zero value means nobody.
type Info struct {
	Held bool
	// Node is the ID of the node through which the lock was acquired, and Since the time of that by
	// the holder's clock. Both are zero for a holder of commit 532478a.
	Node  string
	Since time.Time
	Token uint64 // as Lock.Token returns it
}

// Holder returns who has the lock with that name, or an error that matches kv.ErrNotFound if nobody
// does. After ReleaseAt, the holder is reported until the lock is free. The answer may be outdated
// when it arrives: to protect data, use Guard or Token.
func Holder(ctx context.Context, n *kv.Node, name string) (Info, error) {
	k, err := locate(n, name)
	if err != nil {
		return Info{}, err
	}
	info, err := holder(ctx, n, k)
	if err == nil && !info.Held {
		err = kv.ErrNotFound
	}
	if err != nil {
		return Info{}, fmt.Errorf("holder of %q: %w", name, err)
	}
	return info, nil
}

func holder(ctx context.Context, n *kv.Node, k keys) (Info, error) {
	items, err := n.GetMany(ctx, [][]byte{k.lock, k.token}, kv.Linearizable())
	if err != nil || !items[0].Exists() {
		return Info{}, err
	}
	info := describe(items[0].Value)
	info.Token, _ = strconv.ParseUint(string(items[1].Value), 10, 64)
	return info, nil
}

// Follow yields who has the lock with that name: at once, and then after each change. It yields the
// zero Info while nobody has it. It may leave out a holder that came and went quickly.
//
// Follow waits through failovers and outages, and says nothing meanwhile. It ends when ctx does, or
// when the node is closed. The error is the last thing that it yields.
func Follow(ctx context.Context, n *kv.Node, name string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		k, err := locate(n, name)
		if err != nil {
			yield(Info{}, err)
			return
		}
		var last *Info
		for e, err := range n.Follow(ctx, k.lock) {
			if err == nil && !e.Complete && !bytes.Equal(e.Key, k.lock) {
				continue
			}
			var now Info
			if err == nil {
				err = retry(ctx, func(ctx context.Context) (err error) {
					now, err = holder(ctx, n, k)
					return err
				})
			}
			if err != nil {
				yield(Info{}, fmt.Errorf("follow %q: %w", name, err))
				return
			}
			if (last == nil || *last != now) && !yield(now, nil) {
				return
			}
			last = &now
		}
	}
}
