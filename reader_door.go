package kv

import (
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/txn"
)

// This file has what package kvtable needs of a Reader beyond its interface. hook.Door says what
// the methods do.

type (
	door = hook.Door[*Node, Reader, ScanOption, Item]
	// entrance keeps the name of the embedded field unexported.
	entrance = hook.Entrance[door]
)

type candidates struct{}

func (candidates) applyScan(o *node.ScanOptions) { o.KeysOnly, o.Candidates = true, true }

// readerDoor is the door of Node.Reader.
type readerDoor struct{ r *nodeReader }

func (d readerDoor) Node() *Node          { return d.r.n }
func (readerDoor) Candidates() ScanOption { return candidates{} }
func (readerDoor) Notes() map[string]any  { return nil }
func (readerDoor) Glance(func(Reader))    {}

// scansAtOnce is how many scans of ScanMany are under way at a time.
const scansAtOnce = 256

func (d readerDoor) ScanMany(prefixes [][]byte, opts [][]ScanOption, _ *int) ([][]Item, error) {
	var scans errgroup.Group
	scans.SetLimit(scansAtOnce)
	found, failed := make([][]Item, len(prefixes)), new(atomic.Bool)
	for i := 0; i < len(prefixes) && !failed.Load(); i++ {
		scans.Go(func() error {
			for it, err := range d.r.Scan(prefixes[i], opts[i]...) {
				if err != nil {
					failed.Store(true)
					return err
				}
				found[i] = append(found[i], it)
			}
			return nil
		})
	}
	err := scans.Wait()
	return found, err
}

func (d readerDoor) Count(prefix []byte, opts []ScanOption) (_ int, can bool, _ error) {
	count, err := d.r.n.Count(d.r.ctx, prefix,
		slices.Concat(d.r.scan, opts, []ScanOption{afterIntents{}})...)
	return count, true, err
}

func (d readerDoor) ReadLocally(f func(Reader)) (done bool, err error) {
	n := d.r.n
	if !d.r.plain || !n.n.Transactions.MayReadLocally() {
		return false, nil
	}
	ctx, t := n.traced(d.r.ctx, "Scan", nil)
	done, err = n.n.Transactions.ReadLocally(ctx, func(tx *txn.Tx) error {
		f(new(ReadTx).bind(n, tx, t))
		return nil
	})
	if !done {
		return false, nil
	}
	n.meter.Load().begin(aScan).end(err)
	t.end(err)
	return true, n.failed(err)
}

func (d readerDoor) ReadTransact(f func(Reader) error) error {
	return d.r.n.ReadTransact(d.r.ctx, func(tx *ReadTx) error { return f(tx) })
}

// txDoor is the door of a transaction or a snapshot.
type txDoor struct{ tx *ReadTx }

// bind makes tx read through a run of a node, and returns it.
func (tx *ReadTx) bind(n *Node, run *txn.Tx, trace *tracing) *ReadTx {
	tx.entrance = hook.NewEntrance[door](&n.inside, txDoor{tx})
	tx.n = n
	tx.t = run
	tx.trace = trace
	return tx
}

func (d txDoor) Node() *Node                                 { return d.tx.n }
func (txDoor) Candidates() ScanOption                        { return candidates{} }
func (txDoor) Count([]byte, []ScanOption) (int, bool, error) { return 0, false, nil }
func (txDoor) ReadLocally(func(Reader)) (bool, error)        { return false, nil }
func (d txDoor) ReadTransact(f func(Reader) error) error     { return f(d.tx) }

func (d txDoor) Glance(f func(Reader)) {
	d.tx.t.Glance(func(run *txn.Tx) { f(new(ReadTx).bind(d.tx.n, run, d.tx.trace)) })
}

func (d txDoor) ScanMany(prefixes [][]byte, opts [][]ScanOption, series *int) ([][]Item, error) {
	d.tx.trace.usesAll(prefixes)
	options := make([]request.ScanOptions, len(opts))
	for i := range opts {
		options[i] = scanOptions(opts[i])
	}
	scans, err := d.tx.t.ScanMany(prefixes, options, series, d.tx.peek)
	if err != nil {
		return nil, exported(err)
	}
	found := make([][]Item, len(scans))
	for i, items := range scans {
		for _, it := range items {
			it.Value = nil
			found[i] = append(found[i], item(it))
		}
	}
	return found, nil
}

func (d txDoor) Notes() map[string]any {
	if d.tx.peek {
		return nil
	} else if d.tx.notes == nil {
		d.tx.notes = &map[string]any{}
	}
	return *d.tx.notes
}
