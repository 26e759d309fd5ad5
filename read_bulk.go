package kv

import (
	"slices"

	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/storage"
)

// This file has the reads of hook.Direct. One that is not done is neither counted nor traced,
// because the ordinary read that follows it is.

var _ hook.Direct[ScanOption] = readerDoor{}

func (d readerDoor) AppendKeys(
	to *storage.List, prefix []byte, opts []ScanOption, cut int,
) (done bool, err error) {
	n := d.r.n
	o := scanOptions(slices.Concat(d.r.scan, opts, []ScanOption{afterIntents{}}))
	ctx, t := n.traced(d.r.ctx, "Scan", prefix)
	if done, err = n.n.Reads.AppendKeys(ctx, to, prefix, o, cut); done {
		n.meter.Load().begin(aScan).end(err)
		t.end(err)
	}
	return done, n.failed(err)
}

func (d readerDoor) CachedValues(to *storage.List, keys [][]byte) (done bool, lacking int) {
	n := d.r.n
	ctx, t := n.traced(d.r.ctx, "GetMany", nil)
	if done, lacking = n.n.Reads.CachedValues(ctx, to, keys, readOptions(d.r.read)); done {
		n.meter.Load().begin(aRead).end(nil)
		t.usesAll(keys)
		t.end(nil)
	}
	return done, lacking
}
