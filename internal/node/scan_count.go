package node

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// pageCount ends the page of a count, with the shard that reaches it. So a failover does not make a
// long count start over.
const pageCount = 1 << 20

// Count returns how many entries Scan would yield.
func (n *Node) Count(ctx context.Context, prefix []byte, o ScanOptions) (int, error) {
	o.count = true
	total := 0
	for p, err := range n.pages(ctx, prefix, o) {
		if err != nil {
			return 0, err
		}
		total += p.Count
	}
	return total, nil
}

// count counts the entries of the page, shard by shard.
func (p *pager) count(ctx context.Context) error {
	q, keys := p.q, p.q.keys()
	for after := q.after; p.goesOn() && p.Count < min(q.limit, pageCount); after = nil {
		if err := ctx.Err(); err != nil {
			return err
		}
		t := storage.TallyQuery{Range: keys.After(after, q.reverse), Now: p.now,
			Shard: cluster.Slot(p.Next).Shard(), Limit: q.limit - p.Count}
		for p.goesOn() && cluster.Slot(p.Next).Shard() == t.Shard {
			t.Mask |= 1 << (p.Next % cluster.SlotsPerShard)
			if p.Next += q.step(); len(after) > 0 {
				break // the cursor is of the first slot only
			}
		}
		if err := p.countShard(ctx, t); err != nil {
			return err
		}
	}
	p.Count = min(p.Count, q.limit)
	return nil
}

func (p *pager) countShard(ctx context.Context, q storage.TallyQuery) error {
	t, err := p.n.engine.Tally(q)
	if err != nil {
		return p.n.readFault(err)
	}
	if t.GaveUp {
		for slot := range q.Slots() {
			if err := p.countKeys(ctx, slot, q.Range); err != nil {
				return err
			}
		}
		return nil
	}
	p.Count += t.Count
	for _, k := range t.Expired {
		if err := p.countOne(ctx, k.Slot, storage.Entry{Key: k.Key, ExpiresAt: p.now}); err != nil {
			return err
		}
	}
	return nil
}

// countKeys counts a slot by reading its keys. It needs little memory, however many have expired.
func (p *pager) countKeys(ctx context.Context, slot cluster.Slot, keys storage.Range) error {
	q := storage.Query{Range: keys, KeysOnly: true, Limit: pageKeys, Bytes: pageBytes}
	for p.Count < p.q.limit && ctx.Err() == nil {
		entries, more, err := p.n.engine.Select(slot, q)
		if err != nil {
			return p.n.readFault(err)
		}
		for _, e := range entries {
			if err := p.countOne(ctx, slot, e); err != nil {
				return err
			}
		}
		if !more {
			break
		}
		q.Range = keys.After(entries[len(entries)-1].Key, false)
	}
	return ctx.Err()
}

func (p *pager) countOne(ctx context.Context, slot cluster.Slot, e storage.Entry) error {
	shown, err := p.shows(ctx, slot, &e)
	if shown {
		p.Count++
	}
	return err
}
