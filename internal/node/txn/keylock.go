package txn

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
)

// KeyLock lends an Update the lock that a run of a transaction takes. The lock only ensures
// progress: the condition on the key's version keeps the Update correct. So its write names no
// token, and nothing renews the lock.
type KeyLock struct {
	svc       *Service
	key       []byte
	localOnly bool

	id       request.RunID // its age is that of the first Take
	open     bool          // the primary may know the run
	since    time.Time     // when it got the lock; zero without one
	slowRuns int
}

// NewKeyLock returns a lock that is not taken. The caller calls End.
func (svc *Service) NewKeyLock(key []byte, localOnly bool) *KeyLock {
	return &KeyLock{svc: svc, key: key, localOnly: localOnly}
}

// Take waits for the lock, and returns what the key holds, as a linearizable read does. lost is how
// many runs the call has lost. If this run gets no lock, the caller reads by itself.
func (l *KeyLock) Take(ctx context.Context, lost int) (it request.Item, taken bool, err error) {
	// A slow function would stall writers again in every run. Transact fails then, but an Update
	// tries until its context ends.
	if lost < optimisticRuns || l.slowRuns >= maxSlowRuns || !l.canAsk() {
		return it, false, nil
	}
	l.id.N++
	if l.id.N == 1 {
		l.id.Age = l.svc.newAge()
	}
	l.open = true
	slot := cluster.KeySlot(l.key)
	a, err := l.svc.send(ctx, slot, &message{kind: msgRead, mode: conflict.Exclusive,
		run: request.Run{ID: l.id}, keys: []storage.Key{{Slot: slot, Key: l.key}}})
	switch {
	case isLoss(err) || !l.canAsk(): // the slot may have left meanwhile
		l.End()
		return it, false, nil
	case err != nil:
		return it, false, err
	case len(a.items) != 1:
		return it, false, fmt.Errorf("%w: %d items for one key", codec.ErrMalformed, len(a.items))
	}
	l.since = time.Now()
	return a.items[0], true, nil
}

func (l *KeyLock) canAsk() bool { return !l.localOnly || l.isHere() }

func (l *KeyLock) isHere() bool { return l.svc.isHere(cluster.KeySlot(l.key)) }

// Write is Server.Write. If the lock is taken, the write passes it, and ends it.
func (l *KeyLock) Write(
	ctx context.Context, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	if l.since.IsZero() {
		return l.svc.Writes.Write(ctx, ops, o)
	}
	defer l.End()
	if time.Since(l.since) >= l.svc.Config.Stretch(conflict.LockLimit)/2 {
		l.slowRuns++
	}
	err := request.CheckOps(ops, o.Request.ReceiptSize())
	if err == nil {
		err = o.Request.CheckID(ops) // the server would let a run write to several slots
	}
	if err != nil {
		return cluster.Version{}, err
	}
	o.Run = &request.Run{ID: l.id}
	v, err := l.svc.Writes.Write(ctx, ops, o)
	l.open = err != nil // a commit has ended the run
	return v, err
}

// End gives up the lock, or the place in its queue. It does not wait for other nodes.
func (l *KeyLock) End() {
	open := l.open
	l.open, l.since = false, time.Time{}
	switch {
	case !open:
	case l.isHere():
		l.svc.Table.End(l.id)
	default:
		l.svc.abandon(cluster.KeySlot(l.key), l.id)
	}
}
