package kv

import (
	"bytes"
	"context"
	"iter"
	"math"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node"
)

// Scan yields the entries whose keys have the prefix. It goes slot by slot, and within a slot in
// the order of the keys.
//
// A scan is not a snapshot. It reads one page at a time, and the slots of a page one after the
// other. Each entry is what its key held at some moment of the scan, but two entries may be from
// different moments. If a batch is written during the scan, the scan may show a part of it.
//
// An error ends the scan, and is the last thing that it yields. The caller may stop at any time,
// and continue later with After.
func (n *Node) Scan(ctx context.Context, prefix []byte, opts ...ScanOption) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		o := &node.ScanOptions{Slot: -1}
		for _, opt := range opts {
			opt.applyScan(o)
		}
		if o.Limit < 0 || o.Limit > math.MaxInt32 {
			o.Limit = 0
		}
		n.n.Scan(ctx, prefix, *o, func(it node.Item, err error) bool {
			if err != nil {
				return yield(Item{}, exported(err))
			}
			return yield(item(it), nil)
		})
	}
}

type after struct{ key []byte }

func (a after) applyScan(o *node.ScanOptions) {
	o.Clash = o.Clash || o.After != nil && !bytes.Equal(o.After, a.key)
	o.After = a.key
}

// After makes a scan begin behind a key. To continue an earlier scan, pass the last key that it
// yielded, with the same prefix.
func After(cursor []byte) ScanOption { return after{cursor} }

type limit int

func (l limit) applyScan(o *node.ScanOptions) {
	o.Clash = o.Clash || o.Limit != 0 && o.Limit != int(l)
	o.Limit = int(l)
}

// Limit ends a scan after n entries. 0 means no limit.
func Limit(n int) ScanOption { return limit(n) }

type inSlot cluster.Slot

func (s inSlot) applyScan(o *node.ScanOptions) {
	o.Clash = o.Clash || o.Slot >= 0 && o.Slot != int(s)
	o.Slot = int(s)
}

// InSlot makes a scan read one slot only.
func InSlot(s cluster.Slot) ScanOption { return inSlot(s) }

// ScanWatchOption is an option of both scans and watches.
type ScanWatchOption interface {
	ScanOption
	WatchOption
}

type keysOnly struct{}

func (keysOnly) applyScan(o *node.ScanOptions) { o.KeysOnly = true }
func (keysOnly) applyWatch(c *watchConfig)     { c.keysOnly = true }

// KeysOnly leaves the values out of a scan or a watch. Value is nil, and is not sent between nodes.
func KeysOnly() ScanWatchOption { return keysOnly{} }
