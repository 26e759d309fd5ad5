package kv

import (
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/internal/node/request"
)

// This file has what package kvtable needs of a Reader beyond its interface, which cannot grow. As
// with Candidates, kvtable finds the methods by a type assertion on KeysOnly.

// scansAtOnce is how many scans of ScanMany are under way at a time.
const scansAtOnce = 256

// inTransaction is a *ReadTx, or a type that embeds one.
type inTransaction interface{ readTx() *ReadTx }

func (tx *ReadTx) readTx() *ReadTx { return tx }

// ScanMany returns the keys of several scans, each of which has a Limit. It asks for them together.
// For series, see txn.Tx.ScanMany.
func (keysOnly) ScanMany(
	r Reader, prefixes [][]byte, opts [][]ScanOption, series *int,
) ([][]Item, error) {
	if in, ok := r.(inTransaction); ok {
		return in.readTx().scanMany(prefixes, opts, series)
	}
	var scans errgroup.Group
	if _, concurrent := r.(*nodeReader); concurrent {
		scans.SetLimit(scansAtOnce)
	} else {
		scans.SetLimit(1)
	}
	found, failed := make([][]Item, len(prefixes)), new(atomic.Bool)
	for i := 0; i < len(prefixes) && !failed.Load(); i++ {
		scans.Go(func() error {
			for it, err := range r.Scan(prefixes[i], opts[i]...) {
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

func (tx *ReadTx) scanMany(
	prefixes [][]byte, opts [][]ScanOption, series *int,
) ([][]Item, error) {
	tx.trace.usesAll(prefixes)
	options := make([]request.ScanOptions, len(opts))
	for i := range opts {
		options[i] = scanOptions(opts[i])
	}
	scans, err := tx.t.ScanMany(prefixes, options, series, tx.peek)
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

// Count counts the entries of a scan where they are stored, if r is that of Node.Reader.
func (keysOnly) Count(r Reader, prefix []byte, opts []ScanOption) (_ int, can bool, _ error) {
	nr, can := r.(*nodeReader)
	if !can {
		return 0, false, nil
	}
	count, err := nr.n.Count(nr.ctx, prefix,
		slices.Concat(nr.scan, opts, []ScanOption{afterIntents{}})...)
	return count, true, err
}

// Notes returns a map that lives as long as one run of a transaction, or a snapshot. For a Reader
// whose reads are not of one moment, it returns nil.
func (keysOnly) Notes(r Reader) map[string]any {
	in, ok := r.(inTransaction)
	if !ok || in.readTx().peek {
		return nil
	}
	tx := in.readTx()
	if tx.notes == nil {
		tx.notes = &map[string]any{}
	}
	return *tx.notes
}
