package read

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/scan"
	"github.com/hessonite/kv/internal/storage"
)

const (
	// pageCount ends the page of a count, with the round that reaches it. So a failover does not
	// make a long count start over.
	pageCount = 1 << 20
	// On disk, a count without a small limit reads roundShards shards in a round, with at most
	// roundWorkers goroutines. Otherwise a round is one shard.
	roundShards  = 32
	roundWorkers = 4
)

// ErrExpiring ends a count that meets an entry which does not last as long as its caller has asked.
var ErrExpiring = errors.New("an entry of the range is about to expire")

// Count returns how many entries Scan would yield.
func (srv *Server) Count(ctx context.Context, prefix []byte, o request.ScanOptions) (int, error) {
	o.Count = true
	total := 0
	for p, err := range srv.pages(ctx, prefix, o) {
		if err != nil {
			return 0, err
		}
		total += p.Count
	}
	return total, nil
}

// count counts the entries of the page: a few with the key index, many slot by slot.
func (p *pager) count(ctx context.Context) error {
	q, keys := p.q, p.q.keys()
	if q.slot == p.last {
		return p.countSlots(ctx)
	}
	narrow, err := scan.Narrow(ctx, p.srv.scanned, keys, q.limit, cluster.Slot(q.slot))
	if err != nil {
		return p.fault(ctx, err)
	}
	if !narrow {
		return p.countSlots(ctx)
	}
	if len(q.after) > 0 { // the cursor is of the first slot only
		rest := keys.After(q.after, q.reverse)
		if err := p.countKeys(ctx, cluster.Slot(q.slot), rest); err != nil {
			return err
		}
		p.Next += q.step()
	}
	slots := cluster.Slots(cluster.Slot(min(p.Next, p.last)), cluster.Slot(max(p.Next, p.last)))
	p.Next = p.last + q.step()
	return p.countPages(ctx, keys, func(page storage.Query) ([]storage.Entry, []byte, error) {
		got, err := scan.ByKey(ctx, p.srv.scanned, scan.KeyQuery{Query: page, Slots: slots})
		return got.Entries, got.Cursor, err
	})
}

// goesOn reports whether the slot Next can be part of the page.
func (p *pager) goesOn() bool { return (p.last-p.Next)*p.q.step() >= 0 }

// countSlots counts with the engine's Tally, round by round.
func (p *pager) countSlots(ctx context.Context) error {
	q := p.q
	keys := p.q.keys()
	shards := 1
	if p.srv.disk != nil && q.limit > pageCount {
		shards = roundShards
	}
	var round []storage.TallyQuery
	for after := q.after; p.goesOn() && p.Count < min(q.limit, pageCount); {
		for round = round[:0]; p.goesOn() && len(round) < shards; after = nil {
			round = append(round, p.nextShard(keys, after))
		}
		tallies, err := p.srv.tally(ctx, round)
		for i := 0; err == nil && i < len(round); i++ {
			err = p.addTally(ctx, round[i], tallies[i])
		}
		if err != nil {
			return err
		}
		p.srv.giveTurn(q.read, pageCost*len(round))
	}
	p.Count = min(p.Count, q.limit)
	return nil
}

// nextShard moves Next over slots of one shard, and returns the query that counts them.
func (p *pager) nextShard(keys storage.Range, after []byte) storage.TallyQuery {
	t := storage.TallyQuery{Range: keys.After(after, p.q.reverse), Now: max(p.now, p.q.lastsUntil),
		Shard: cluster.Slot(p.Next).Shard(), Limit: p.q.limit - p.Count}
	for p.goesOn() && cluster.Slot(p.Next).Shard() == t.Shard {
		t.Mask |= 1 << (p.Next % cluster.SlotsPerShard)
		p.Next += p.q.step()
		if len(after) > 0 {
			break // the cursor is of the first slot only
		}
	}
	return t
}

// tally runs the queries of a round. The calling goroutine is one of the workers.
func (srv *Server) tally(ctx context.Context, round []storage.TallyQuery) ([]storage.Tally, error) {
	out, errs := make([]storage.Tally, len(round)), make([]error, len(round))
	var taken atomic.Int32
	work := func() {
		for i := taken.Add(1) - 1; int(i) < len(round) && ctx.Err() == nil; i = taken.Add(1) - 1 {
			out[i], errs[i] = srv.engine.Tally(round[i])
		}
	}
	var wg sync.WaitGroup
	for i := 1; i < min(len(round), roundWorkers) && i < runtime.GOMAXPROCS(0); i++ {
		wg.Go(work)
	}
	work()
	wg.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, request.ReadFault(err)
	}
	return out, ctx.Err()
}

// addTally adds the result of a query to the page, and deals with what has expired.
func (p *pager) addTally(ctx context.Context, q storage.TallyQuery, t storage.Tally) error {
	if p.q.lastsUntil != 0 && (t.GaveUp || len(t.Expired) > 0) {
		return ErrExpiring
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
		if err := p.countOne(ctx, storage.Entry{Key: k.Key, ExpiresAt: p.now}); err != nil {
			return err
		}
	}
	return nil
}

// countKeys counts a slot by reading its keys. It needs little memory, however many have expired.
func (p *pager) countKeys(ctx context.Context, slot cluster.Slot, keys storage.Range) error {
	return p.countPages(ctx, keys, func(page storage.Query) ([]storage.Entry, []byte, error) {
		entries, more, err := p.srv.engine.Select(slot, page)
		if !more {
			return entries, nil, err
		}
		return entries, entries[len(entries)-1].Key, err
	})
}

// countPages counts the entries of a range, up to the limit. read returns a page of them, and its
// cursor if there may be more.
func (p *pager) countPages(
	ctx context.Context, keys storage.Range,
	read func(storage.Query) (_ []storage.Entry, cursor []byte, _ error),
) error {
	q := storage.Query{Range: keys, KeysOnly: true, Bytes: PageBytes}
	for p.Count < p.q.limit && ctx.Err() == nil {
		q.Limit = min(pageKeys, p.q.limit-p.Count)
		entries, cursor, err := read(q)
		if err != nil {
			return p.fault(ctx, err)
		}
		for _, e := range entries {
			if err := p.countOne(ctx, e); err != nil {
				return err
			}
		}
		if cursor == nil {
			break
		}
		q.Range = keys.After(cursor, false)
	}
	return ctx.Err()
}

func (p *pager) countOne(ctx context.Context, e storage.Entry) error {
	if e.ExpiresAt != 0 && e.ExpiresAt <= p.q.lastsUntil {
		return ErrExpiring
	}
	shown, err := p.shows(ctx, &e)
	if shown {
		p.Count++
	}
	return err
}
