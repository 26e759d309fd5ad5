package read

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/scan"
	"github.com/hessonite/kv/internal/storage"
)

// sortedScan is a scan in key order. It implements scan.Groups.
type sortedScan struct {
	srv *Server
	q   pageQuery
}

// pages yields up to limit entries in pages, of which each may have keys of several groups.
func (s *sortedScan) pages(ctx context.Context, limit int, yield func(pageResult, error) bool) {
	q := scan.MergeQuery{Range: s.q.keys(), Reverse: s.q.reverse, Limit: limit,
		Page: s.q.maxLimit()}
	err := scan.Merge(ctx, s, q, func(items []request.Item) bool {
		return yield(pageResult{Items: items}, nil)
	})
	if err != nil {
		yield(pageResult{}, err)
	}
}

func (s *sortedScan) Key(it *request.Item) []byte { return it.Key }

func (s *sortedScan) Divide(slots cluster.SlotSet) []cluster.SlotSet {
	if s.q.read.Foreign && s.q.read.LocalOnly {
		return []cluster.SlotSet{slots}
	}
	return s.srv.state.Routes.Load().Divide(slots)
}

func (s *sortedScan) Ask(
	ctx context.Context, slots cluster.SlotSet, r storage.Range, limit int,
) (scan.Answer[request.Item], error) {
	q := s.q
	q.slots = slots
	q.slot = routing.FirstSlot(slots)
	q.from = r.From
	q.to = r.To
	q.limit = limit
	p, err := s.srv.scanPage(ctx, &q)
	return scan.Answer[request.Item]{Slots: p.Slots, Items: p.Items, Cursor: p.After}, err
}

// collectSorted fills the page with items in key order, of those slots of the query that it may
// answer for.
func (p *pager) collectSorted(ctx context.Context) error {
	p.Slots = p.q.slots.Intersect(p.mine)
	page, err := p.srv.byKey(ctx, scan.KeyQuery{Query: p.q.query(), Slots: p.Slots})
	if err != nil {
		return p.fault(ctx, err)
	}
	p.After = page.Cursor
	return p.show(ctx, page.Entries)
}

// byKey reads a page of this node's store in key order.
func (srv *Server) byKey(ctx context.Context, q scan.KeyQuery) (scan.KeyPage, error) {
	done, err := srv.awaitTurn(ctx, true)
	if err != nil {
		return scan.KeyPage{}, err
	}
	defer done()
	return scan.ByKey(ctx, srv.scanned, q)
}

// forgetForeignVersion lets the primary answer a page of Sorted if the version of AtLeast is of
// another group. Such a scan asks all groups, and would otherwise always fail in a cluster that has
// split. The primary has every write to these slots that the version covers. The version's own
// group still reports if the version is gone.
func (q *pageQuery) forgetForeignVersion(r *routing.Routes) {
	if !q.anyGroup || q.read.AtLeast.IsZero() || q.read.LocalOnly {
		return
	}
	group := q.read.AtLeast.Group()
	if t, ok := r.To(cluster.Slot(q.slot)); ok && t.Group != group && r.Has(group) {
		q.read.AtLeast, q.read.Stale = cluster.Version{}, 0
	}
}
