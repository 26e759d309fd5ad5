package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
)

// ScanOptions tell which entries a scan yields.
type ScanOptions struct {
	ReadOptions
	After    []byte // cursor: only entries after this key
	Slot     int    // only this slot; -1: all
	Limit    int    // 0: none
	KeysOnly bool
}

// Page is a sequence of entries from one slot or several, in the order of a scan.
type Page struct {
	Items []Item
	Next  int // slot to continue with; above the last one when the scan is complete
	After []byte
}

// A page ends with the entry that makes it as large as pageBytes. With that entry, even if it has the
// largest value, it still has to fit into a frame.
const (
	pageItems = 256
	pageBytes = 768 << 10
)

// Scan yields entries with a prefix, slot by slot, and in each slot in the order of their keys.
// Each entry of a linearizable scan is linearizable by itself. A page may show a part of a batch,
// because its slots are read one after the other.
func (n *Node) Scan(ctx context.Context, prefix []byte, o ScanOptions, yield func(Item, error) bool) {
	if len(prefix) > record.MaxKey || len(o.After) > record.MaxKey || o.Slot >= cluster.NumSlots {
		yield(Item{}, fmt.Errorf("%w: prefix, cursor or slot of a scan", ErrInvalid))
		return
	}
	if err := o.check(); err != nil {
		yield(Item{}, err)
		return
	}
	prefix = bytes.Clone(prefix) // the caller may use its buffer again while it reads the entries
	slot, last, after := 0, cluster.NumSlots-1, o.After
	if o.Slot >= 0 {
		slot, last = o.Slot, o.Slot
	} else {
		if len(after) > 0 {
			slot = int(cluster.KeySlot(after))
		}
		if only, ok := cluster.PrefixSlot(prefix); ok { // all keys with that prefix are in one slot
			if last = int(only); slot < last {
				slot, after = last, nil
			}
		}
	}
	left := o.Limit
	for slot <= last {
		want := pageItems
		if o.Limit > 0 {
			want = min(want, left)
		}
		p, err := n.scanPage(ctx, prefix, slot, last, after, want, o.ReadOptions)
		if err != nil {
			yield(Item{}, err)
			return
		}
		for _, it := range p.Items {
			if !yield(it, nil) {
				return
			}
			if left--; o.Limit > 0 && left == 0 {
				return
			}
		}
		slot, after = p.Next, p.After
	}
}

// scanPage returns the next page from a slot on, from the node that serves the slot.
func (n *Node) scanPage(
	ctx context.Context, prefix []byte, slot, last int, after []byte, limit int, o ReadOptions,
) (Page, error) {
	for p := n.newRequestRetry(o.hops); ; {
		page, err := n.scanOnce(ctx, &p, prefix, slot, last, after, limit, o)
		if err == nil {
			return page, nil
		}
		if again, err := p.again(ctx, err); !again {
			return page, err
		}
	}
}

func (n *Node) scanOnce(
	ctx context.Context, patience *requestRetry, prefix []byte, slot, last int, after []byte,
	limit int, o ReadOptions,
) (Page, error) {
	if err := ctx.Err(); err != nil {
		return Page{}, err
	}
	for {
		if s := n.serving.Load(); s != nil && s.slots.has(cluster.Slot(slot)) {
			p, err := n.scanHere(ctx, s, prefix, slot, last, after, limit, o)
			if err == errLookAgain {
				continue
			}
			return p, err
		}
		if here, err := n.readsHere(ctx, cluster.Slot(slot), o); err != nil {
			return Page{}, err
		} else if !here {
			patience.away()
			return n.forwardScan(ctx, prefix, slot, last, after, limit, o)
		}
		own := n.routes.Load()
		me, _ := own.to(cluster.Slot(slot))
		has := func(s int) bool {
			t, ok := own.to(cluster.Slot(s))
			return o.Foreign || (ok && t.group == me.group)
		}
		p, err := n.page(ctx, nil, has, prefix, slot, last, after, limit)
		if (o.Foreign || n.routes.Load() == own) && n.replicates(cluster.Slot(slot), o) {
			return p, err
		}
	}
}

// scanHere reads a page as primary. It takes the log's end after it has read the page, so that a
// linearizable scan waits for everything that the page shows.
func (n *Node) scanHere(
	ctx context.Context, s *ownership, prefix []byte, slot, last int, after []byte, limit int,
	o ReadOptions,
) (Page, error) {
	if !o.AtLeast.IsZero() {
		if err := n.servesVersion(ctx, s, o.AtLeast); err != nil {
			return Page{}, err
		}
	}
	has := func(i int) bool { return s.slots.has(cluster.Slot(i)) }
	p, err := n.page(ctx, s.reign, has, prefix, slot, last, after, limit)
	if err != nil {
		return Page{}, err
	}
	// On disk, readers see a record a moment before the log shows it.
	_, end := n.ring.bounds()
	end = max(end, n.engine.Base().LSN)
	if err := n.answers(ctx, s, end, o); err != nil {
		return Page{}, err
	}
	return p, nil
}

// page collects entries of neighbouring slots that this node has, up to a limit. A primary (r is
// not nil) leaves out entries that have expired, after it has appended their deletions.
func (n *Node) page(
	ctx context.Context, r *reign, has func(int) bool, prefix []byte, slot, last int, after []byte,
	limit int,
) (Page, error) {
	p, full := Page{}, false
	now, size, gone := n.wall(), 0, cluster.LSN(0)
	for ; slot <= last && has(slot); slot, after = slot+1, nil {
		if n.engine.Count(cluster.Slot(slot)) == 0 {
			continue
		}
		entries, more, err := n.engine.Scan(cluster.Slot(slot), prefix, after, limit-len(p.Items),
			pageBytes-size)
		if err != nil {
			return Page{}, n.readFault(err)
		}
		full = more
		for _, e := range entries {
			after = e.Key
			if r != nil && e.ExpiresAt != 0 && e.ExpiresAt <= now {
				shown, lsn, err := n.expireShown(ctx, r, cluster.Slot(slot), &e)
				if err != nil {
					return Page{}, err
				}
				if gone = max(gone, lsn); !shown {
					continue
				}
			}
			p.Items = append(p.Items, Item{Key: e.Key, Value: e.Value,
				Version: n.versionAt(r, e.LSN), ExpiresAt: e.ExpiresAt})
			size += len(e.Key) + len(e.Value)
		}
		if full {
			p.Next, p.After = slot, bytes.Clone(after) // the caller may change the key that it gets
			break
		}
	}
	if !full {
		p.Next = slot
	}
	if gone > 0 {
		return p, r.waitHere(ctx, gone)
	}
	return p, nil
}

// expireShown handles an entry of a scan that has expired. If the entry is gone, shown is false,
// and lsn is the LSN of its deletion. If the key was overwritten meanwhile, e becomes the new
// entry. A node that cannot append keeps showing the entry.
func (n *Node) expireShown(
	ctx context.Context, r *reign, slot cluster.Slot, e *storage.Entry,
) (shown bool, lsn cluster.LSN, err error) {
	lsn, gone, err := n.expire(r, slot, e.Key)
	switch {
	case errors.Is(err, errGateClosed):
		return true, 0, nil
	case err != nil:
		return false, 0, err
	case gone:
		return false, lsn, nil
	}
	if err := r.waitHere(ctx, lsn); err != nil {
		return false, 0, err
	}
	cur, ok, err := n.engine.Get(slot, e.Key, nil)
	if err != nil {
		return false, 0, n.readFault(err)
	}
	cur.Key = e.Key
	*e = cur
	return ok && !cur.Tombstone, 0, nil
}
