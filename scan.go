package kv

import (
	"bytes"
	"context"
	"fmt"
	"iter"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/node/request"
)

// Scan yields the entries whose keys have the prefix. With Sorted they come in key order. Otherwise
// it goes slot by slot, and within a slot in the order of the keys.
//
// A scan is not a snapshot. It reads one page at a time, and the keys of a page one after the
// other. Each entry is what its key held at some moment of the scan, but two entries may be from
// different moments. If a batch is written during the scan, the scan may show a part of it. The
// same holds for a transaction. For entries of one moment, use Snapshot.
//
// Without Limit, several groups are asked at a time, and up to eight pages are read ahead. Sorted
// holds a page of every group.
//
// An error ends the scan, and is the last thing that it yields. The caller may stop at any time,
// and continue later with After.
func (n *Node) Scan(ctx context.Context, prefix []byte, opts ...ScanOption) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		o := scanOptions(opts)
		ctx, t := n.traced(ctx, "Scan", prefix)
		r := n.meter.Load().begin(aScan)
		var failure error
		n.n.Reads.Scan(ctx, prefix, o, func(it request.Item, err error) bool {
			failure = err
			if err != nil {
				r.end(err)
				return yield(Item{}, n.failed(err))
			}
			out := item(it)
			if o.KeysOnly {
				out.Value = nil
			}
			return yield(out, nil)
		})
		t.end(failure)
	}
}

func scanOptions(opts []ScanOption) request.ScanOptions {
	o := node.ScanOptions{Slot: -1}
	for _, opt := range opts {
		opt.applyScan(&o)
	}
	return request.ScanOptions(o)
}

// Count returns how many entries Scan would yield with the same arguments. They are counted where
// they are stored. It is no snapshot either: what is added or deleted meanwhile may count or not.
func (n *Node) Count(ctx context.Context, prefix []byte, opts ...ScanOption) (int, error) {
	ctx, t := n.traced(ctx, "Count", prefix)
	r := n.meter.Load().begin(aScan)
	count, err := n.n.Reads.Count(ctx, prefix, scanOptions(opts))
	r.end(err)
	t.end(err)
	return count, n.failed(err)
}

// DeletePrefix deletes the entries that Scan would yield with the same arguments, and returns how
// many it has found. It deletes them in batches, and waits for the in-sync set. It is not atomic:
// what is written meanwhile may be left or deleted.
//
// After an error, the number is of the entries that are known to be gone. More may be gone if the
// error matches ErrUnconfirmed. Call it again to delete the rest.
//
// The primary decides what is deleted, so Stale, AtLeast and EarlierData are ErrInvalid. So is an
// empty prefix, which would delete everything.
func (n *Node) DeletePrefix(ctx context.Context, prefix []byte, opts ...ScanOption) (int, error) {
	ctx, t := n.traced(ctx, "DeletePrefix", prefix)
	r := n.meter.Load().begin(aScan)
	count, err := n.deletePrefix(ctx, prefix, opts)
	r.end(err)
	t.end(err)
	return count, kverr.AfterCount(count, n.failed(err))
}

func (n *Node) deletePrefix(ctx context.Context, prefix []byte, opts []ScanOption) (int, error) {
	for _, opt := range opts {
		switch opt.(type) {
		case stale, atLeast, foreign:
			return 0, fmt.Errorf("%w: Stale, AtLeast and EarlierData do not fit DeletePrefix",
				ErrInvalid)
		}
	}
	return n.n.Reads.DeletePrefix(ctx, prefix, scanOptions(opts))
}

type sorted struct{}

func (sorted) applyScan(o *node.ScanOptions) { o.Sorted = true }

// Sorted makes a scan yield its entries in key order, byte by byte, over all slots and groups. It
// goes with every other option. Its cost follows its result: each group is asked for its next keys.
//
// The cursor of After is then a bound like any other. It need not exist, and stays good through
// splits, moves and failovers. With Limit, DeletePrefix deletes the first keys in this order.
//
// With AtLeast, a group that the version is not of answers from its primary.
func Sorted() ScanOption { return sorted{} }

type between struct{ from, to []byte }

func (b between) applyScan(o *node.ScanOptions) {
	same := bytes.Equal(o.From, b.from) && bytes.Equal(o.To, b.to) && (o.To == nil) == (b.to == nil)
	o.Clash = o.Clash || o.Between && !same
	o.Between = true
	o.From = b.from
	o.To = b.to
}

// Between limits a scan to the keys k with from <= k < to. The bounds are whole keys, with the
// prefix, and are compared byte by byte. nil is no bound.
func Between(from, to []byte) ScanOption { return between{from, to} }

type reverse struct{}

func (reverse) applyScan(o *node.ScanOptions) { o.Reverse = true }

// Reverse makes a scan go backwards. After goes on in that direction. The keys are in order as a
// whole only with Sorted, or if they have one {tag}.
func Reverse() ScanOption { return reverse{} }

type after struct{ key []byte }

func (a after) applyScan(o *node.ScanOptions) {
	o.Clash = o.Clash || o.After != nil && !bytes.Equal(o.After, a.key)
	o.After = a.key
}

// After makes a scan begin behind a key. To continue an earlier scan, pass the last key that it
// yielded, with the same prefix and order.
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

// KeysOnly leaves the values out of a scan or a watch. Value is nil, and is not sent between nodes
// either.
func KeysOnly() ScanWatchOption { return keysOnly{} }
