package census

import (
	"context"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
)

// Plain has the figures of the keys that belong to no table, queue, lock or archive.
type Plain struct {
	Keys, Bytes       int64
	Capped, Estimated bool // the count of the keys has stopped; the bytes are those of a sample
}

// ownRoots are what the keys of the packages above kv begin with, in order.
var ownRoots = []string{"kvarchive:", admin.LockRoot, admin.QueueRoot, admin.TableRoot}

// plainKeys measures the ranges of keys around the ownRoots.
func plainKeys(ctx context.Context, n *kv.Node, e Effort) (p Plain, _ error) {
	var from []byte
	for _, root := range ownRoots {
		if err := p.add(ctx, n, e, kv.Between(from, []byte(root))); err != nil {
			return Plain{}, err
		}
		from = []byte(root)
		from[len(from)-1]++
	}
	err := p.add(ctx, n, e, kv.Between(from, nil))
	return p, err
}

func (p *Plain) add(ctx context.Context, n *kv.Node, e Effort, keys kv.ScanOption) error {
	count, err := n.Count(ctx, nil, keys, kv.Limit(e.Count))
	if err != nil || count == 0 {
		return err
	}
	var s sample
	for it, err := range n.Scan(ctx, nil, keys, kv.Limit(e.Sample)) {
		if err != nil {
			return err
		}
		s.records++
		s.bytes += int64(len(it.Key) + len(it.Value))
		if s.bytes > sampleBytes {
			break
		}
	}
	s.whole = s.records >= int64(count) || s.records == 0
	p.Keys += int64(count)
	p.Bytes += s.scaled(int64(count))
	p.Capped = p.Capped || count >= e.Count
	p.Estimated = p.Estimated || !s.whole
	return nil
}
