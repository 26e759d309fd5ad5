package kv

import (
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/meter"
	"github.com/hessonite/kv/internal/node/txn"
)

// This file lets a call of a table see one moment through Node.Reader. hook.Moments says what the
// methods do.

func (d readerDoor) Moments() hook.Moments[Reader] {
	o := readOptions(d.r.read)
	if d.r.look != nil || !o.NeedsCommit() || o.Check() != nil {
		return nil
	}
	return moments(d)
}

type moments struct{ r *nodeReader }

func (m moments) TryHere(in hook.Scope, f func(Reader)) (done bool) {
	look := m.r.n.n.Reads.BeginLook(in.Prefix, []byte(in.Home))
	if look == nil && readOptions(m.r.read).LocalOnly {
		f(m.r) // the other ways would forward its reads, which have to fail
		return true
	}
	if look == nil {
		return false
	}
	r := *m.r
	r.look = look
	r.entrance = hook.NewEntrance[door](&r.n.inside, readerDoor{&r})
	f(&r)
	return look.Unchanged()
}

func (m moments) TryTransaction(in hook.Scope, f func(Reader)) (done bool, err error) {
	n := m.r.n
	ctx, t := n.traced(m.r.ctx, "Scan", nil)
	defer t.disarm()
	done, err = n.n.Transactions.Try(ctx, in.ReadsOnce,
		func(run *txn.Tx) { f(new(ReadTx).bind(n, run, t)) })
	if !done {
		return false, nil
	}
	n.meter.Load().Begin(meter.Scan).End(err)
	t.end(err)
	return true, n.failed(err)
}

func (m moments) Snapshot(in hook.Scope, f func(Reader) error) error {
	n := m.r.n
	ctx, t := n.traced(m.r.ctx, "Snapshot", nil)
	return n.readWith(meter.Scan, t,
		func(tx *ReadTx) error { return f(tx) },
		func(f func(*txn.Tx) error) error {
			return n.n.Transactions.SnapshotForQuery(ctx, []byte(in.Prefix), []byte(in.Home), f)
		})
}

var _ hook.Pinned = txDoor{}

func (d txDoor) LogEnds(yield func(cluster.SlotSet, Version) bool) { d.tx.t.LogEnds(yield) }

func (d txDoor) HasSurvived(key []byte, v Version) error {
	_, err := d.tx.n.Lookup(d.tx.t.Context(), key, Linearizable(), AtLeast(v))
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
