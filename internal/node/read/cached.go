package read

import (
	"bytes"
	"context"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
)

// This file has the reads of a primary that go from the engine's cache into one buffer. They show
// what Scan and GetMany show, at a fraction of the cost.

// packing is where the pages of a scan put their keys.
type packing struct {
	keys storage.List // has those of the earlier pages
	cut  int          // so many bytes of the prefix are left out of each
}

// AppendKeys adds the keys that Scan would yield to a list, each without its first cut bytes. It
// does nothing and returns false unless the prefix has a {tag} whose primary is this node.
//
// It is a scan like any other. Only the step differs in which a page is taken from the store.
func (srv *Server) AppendKeys(
	ctx context.Context, to *storage.List, prefix []byte, o request.ScanOptions, cut int,
) (done bool, err error) {
	slot, tagged := cluster.PrefixSlot(prefix)
	if s := srv.state.Serving.Load(); !tagged || s == nil || !s.Slots.Has(slot) {
		return false, nil
	}
	o.KeysOnly = true
	q, err := firstPage(&o, prefix)
	if err != nil {
		return true, err
	}
	q.pack = &packing{*to, cut}
	srv.pagesFrom(ctx, q, o.Most(), func(p pageResult, failed error) bool {
		if err = failed; err != nil {
			return false
		}
		if p.packed != nil {
			q.pack.keys = *p.packed
		}
		for i := range p.Items {
			q.pack.keys.Add(p.Items[i].Key[cut:], p.Items[i].ExpiresAt)
		}
		return true
	})
	if err == nil {
		*to = q.pack.keys
	}
	return true, err
}

// packCached makes a page of the keys that the cache has, and reports whether it could. The page
// may yet be refused, so it adds them to a copy of the list.
func (p *pager) packCached() bool {
	q := p.q
	if q.pack == nil || p.srv.cache == nil {
		return false
	}
	keys, query := q.pack.keys, q.query()
	query.Range = query.After(q.after, q.reverse)
	ended := p.srv.cache.AppendKeys(&keys, query, q.pack.cut, p.now)
	count := keys.Len() - q.pack.keys.Len()
	switch {
	case ended:
		p.Next += q.step()
	case count > 0:
		p.After = slices.Concat(q.prefix[:q.pack.cut], keys.At(keys.Len()-1))
	default:
		return false
	}
	p.packed, p.Count = &keys, count
	return true
}

// CachedValues adds to a list what a default GetMany would return, if the cache of this primary has
// a value for each key. It never waits. Wherever GetMany might wait, delete an expired entry or
// fail, it returns false, and the caller drops what was added. lacking is how many values the cache
// did not have, if it was asked.
func (srv *Server) CachedValues(
	ctx context.Context, to *storage.List, keys [][]byte, o request.ReadOptions,
) (done bool, lacking int) {
	srv.giveTurn(o, len(keys))
	s := srv.state.Serving.Load()
	before, intents := srv.table.Intents()
	isDefault := o == request.ReadOptions{AfterIntents: o.AfterIntents, LocalOnly: o.LocalOnly}
	if srv.cache == nil || s == nil || intents || !isDefault || ctx.Err() != nil {
		return false, 0
	}
	placed := make([]storage.Key, len(keys))
	var tag []byte // most keys have that of the one before, and so its slot
	var slot cluster.Slot
	for i, key := range keys {
		if tag == nil || !bytes.HasPrefix(key, tag) {
			if tag, slot = storage.ThroughTag(key), cluster.KeySlot(key); !s.Slots.Has(slot) {
				return false, 0
			}
		}
		placed[i] = storage.Key{Slot: slot, Key: key}
	}
	if srv.exposedAmong(s.Term, placed...) > 0 {
		return false, 0
	}
	seen, lacking := srv.cache.AppendValues(to, placed, srv.cfg.Earliest())
	after, _ := srv.table.Intents()
	done = lacking == 0 && after == before && s.Term.HasCommitted(seen) && srv.stillServes(s)
	return done, lacking
}
