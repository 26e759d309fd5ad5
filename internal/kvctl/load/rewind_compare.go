package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// pair is what a key holds in the backup and in the cluster. One of the two may be nil.
type pair struct {
	key       []byte
	then, now *admin.Entry
	expired   bool // the time of then is over
}

// changes counts what a rewind does to keys.
type changes struct{ add, change, delete int }

func (c changes) plus(o changes) changes {
	return changes{c.add + o.add, c.change + o.change, c.delete + o.delete}
}

// effect returns what the rewind does to the key of a pair.
func (r *rewindJob) effect(p pair) changes {
	if !r.rewinds(p.key) {
		return changes{}
	}
	return r.difference(p)
}

// difference returns what it takes to bring a key back. One whose time in the backup is over, and
// that still exists, has been renewed. To put the backup's expiry back would delete it, although
// it existed then and exists now.
func (r *rewindJob) difference(p pair) changes {
	switch {
	case p.expired || (p.then == nil && p.now == nil):
	case p.now == nil:
		return changes{add: 1}
	case r.onlyAdd || p.keepsSequence():
	case p.then == nil:
		return changes{delete: 1}
	case p.then.Expires != p.now.Expires || !sameValue(*p.then, *p.now):
		return changes{change: 1}
	}
	return changes{}
}

// keepsSequence reports whether the cluster has a sequence that has gone on since the backup.
func (p pair) keepsSequence() bool {
	if p.now == nil {
		return false
	}
	var earlier []byte
	if p.then != nil {
		earlier = p.then.Value
	}
	return !bytes.Equal(p.now.Value, earlier) &&
		format.CoversSequence(p.key, p.now.Value, earlier)
}

// sameValue ignores the index keys of records, because the table may have other indexes by now. It
// ignores their ranks too, which matter only with another expiry.
func sameValue(a, b admin.Entry) bool {
	if bytes.Equal(a.Value, b.Value) {
		return true
	}
	x, errX := rawtable.Decode(a.Key, a.Value)
	y, errY := rawtable.Decode(b.Key, b.Value)
	if errX != nil || errY != nil {
		return false
	}
	return x.Version == y.Version && bytes.Equal(x.Data, y.Data) &&
		slices.Equal(x.Markers, y.Markers)
}

// compare calls f for each key of a query in the backup or the cluster, in their order.
func (r *rewindJob) compare(ctx context.Context, q admin.Query, f func(pair) error) error {
	next, stop := iter.Pull2(r.liveEntries(ctx, q))
	defer stop()
	now, failure, more := next()
	// upTo passes the cluster's keys before a key. With nil, it passes all.
	upTo := func(key []byte) error {
		for ; more && failure == nil; now, failure, more = next() {
			if key != nil && bytes.Compare(now.Key, key) >= 0 {
				break
			}
			if err := f(pair{key: now.Key, now: now}); err != nil {
				return err
			}
		}
		return failure
	}
	err := r.source.Pages(ctx, q, time.UnixMilli(0), func(page admin.Page) error {
		for _, then := range page.List {
			if err := upTo(then.Key); err != nil {
				return err
			}
			p := pair{key: then.Key, then: &then}
			p.expired = then.Expires != 0 && then.Expires <= time.Now().UnixMilli()
			if more && bytes.Equal(now.Key, then.Key) {
				p.now = now
				now, failure, more = next()
			}
			if err := f(p); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return upTo(nil)
}

var errStopped = errors.New("the reader has stopped")

// liveEntries yields the entries of a query in the cluster. After a failover, it goes on behind
// the last one. An error is the last thing that it yields.
func (r *rewindJob) liveEntries(
	ctx context.Context, of admin.Query,
) iter.Seq2[*admin.Entry, error] {
	return func(yield func(*admin.Entry, error) bool) {
		q := admin.Query{Prefixes: of.Prefixes}
		err := r.client.Retry(ctx, r.Console, func(progress func()) error {
			return r.client.Pages(ctx, "read", q, func(p admin.Page) error {
				for _, e := range p.List {
					progress()
					if !yield(&e, nil) {
						return errStopped
					}
					q.After = e.Key
				}
				return nil
			})
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, fmt.Errorf("reading the cluster: %w", err))
		}
	}
}
