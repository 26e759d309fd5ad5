package read

import (
	"context"
	"math"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
)

// partsAhead is how many parts of a scan are asked for at a time. Each holds one page at most.
const partsAhead = 8

// scanParts divides a scan where the owner changes. The view only decides what is asked for in
// parallel: each page finds its own way, whatever splits meanwhile. A scan with a limit is not
// divided, since it may end in its first part.
func (srv *Server) scanParts(q pageQuery, o *request.ScanOptions) (parts []pageQuery) {
	r := srv.state.Routes.Load()
	if len(r.Targets) < 2 || o.Limit > 0 || o.LocalOnly || q.slot == q.last {
		return nil
	}
	// Slots may be dealt out one by one. Then the last part takes all the rest.
	for len(parts) < cluster.NumShards {
		last := q.lastIn(r.SlotsWith(cluster.Slot(q.slot)))
		if last == q.last || !q.reaches(q.slot) {
			break
		}
		parts = append(parts, q)
		parts[len(parts)-1].last = last
		q.slot, q.after = last+q.step(), nil
	}
	return append(parts, q)
}

// partHead is the first page of a part. For a count it stands for the whole part.
type partHead struct {
	pageResult
	err error
}

func (srv *Server) headOf(ctx context.Context, q pageQuery) (h partHead) {
	srv.pagesFrom(ctx, q, math.MaxInt, func(p pageResult, err error) bool {
		p.Count += h.Count
		h = partHead{p, err}
		return q.count
	})
	return h
}

// pagesAhead yields the pages of the parts in order, while it asks for the heads of the next ones.
func (srv *Server) pagesAhead(
	ctx context.Context, parts []pageQuery, yield func(pageResult, error) bool,
) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var heads []chan partHead
	for i, q := range parts {
		early := i < len(heads) && len(heads[i]) > 0
		for _, next := range parts[len(heads):min(i+partsAhead, len(parts))] {
			head := make(chan partHead, 1)
			heads = append(heads, head)
			wg.Go(func() { head <- srv.headOf(ctx, next) })
		}
		// An error that has waited for its turn may be out of date, so that part is asked again.
		if h := <-heads[i]; h.err == nil && ctx.Err() == nil || !early {
			if !yield(h.pageResult, h.err) || h.err != nil {
				return
			}
			q.slot, q.after = h.Next, h.After
		}
		if !srv.pagesFrom(ctx, q, math.MaxInt, yield) {
			return
		}
	}
}
