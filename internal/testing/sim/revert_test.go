//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// A replica that has diverged reverts single keys. A mistake there may show in nothing that a
// client reads, so this file compares the stores, with their tombstones and hidden records.

// countedStaging counts the shards that its install reverts.
type countedStaging struct {
	storage.Staging
	diverged *storage.Divergence
}

// stageCounted is Engine.Stage with a staging store that counts.
func stageCounted(e storage.Engine, p storage.StagePlan) (storage.Staging, error) {
	s, err := e.Stage(p)
	if err != nil || p.Diverged == nil {
		return s, err
	}
	return countedStaging{s, p.Diverged}, nil
}

func (s countedStaging) Install(lsn cluster.LSN) error {
	reverted := 0
	for shard := range s.diverged.Keys {
		if s.Position(shard).Kind == storage.StageDelta {
			reverted++
		}
	}
	err := s.Staging.Install(lsn)
	for i := 0; err == nil && i < reverted; i++ {
		total.events.Add("reverted shard")
	}
	return err
}

// storedKey is a key with its slot. Hidden keys are not in the slot of their hash.
type storedKey struct {
	slot cluster.Slot
	key  string
}

// storeCopy is all that a store held at one moment.
type storeCopy struct {
	lsn      cluster.LSN
	horizons storage.ShardLSNs
	records  map[storedKey]record.Record
}

func (w *trial) copyStore(i int) storeCopy {
	base, captures, err := (*w.hosts[i].store.engine.Load()).(storage.Snapshotter).Snapshot(0)
	must(w.t, err)
	s := storeCopy{lsn: base.LSN, records: map[storedKey]record.Record{}}
	for shard, c := range captures {
		defer c.Close()
		s.horizons[shard] = c.Horizon()
		for b, err := c.Next(); !errors.Is(err, io.EOF); b, err = c.Next() {
			must(w.t, err)
			for data := b.Data; len(data) > 0; data = data[record.SizeOf(data):] {
				r, _ := record.Trusted(data)
				s.records[storedKey{r.Slot, string(r.Key)}] = r
			}
		}
	}
	return s
}

// mayLack reports whether a store may have dropped a record by itself: a tombstone up to its
// horizon, or a receipt up to its cutoff.
func (s storeCopy) mayLack(r record.Record) bool {
	if r.Tombstone {
		return r.LSN <= s.horizons[r.Slot.Shard()]
	}
	at, isReceipt := record.ReceiptTime(r.Key)
	cutoff := s.records[storedKey{r.Slot, string(record.CutoffKey(r.Slot))}]
	return isReceipt && record.Hidden(r.Slot, r.Key) && at <= record.CutoffTime(cutoff.Value)
}

// covers returns an error unless the store has each record of another, or may lack it.
func (s storeCopy) covers(other storeCopy) error {
	for k, want := range other.records {
		got, ok := s.records[k]
		if !ok && s.mayLack(want) {
			continue
		}
		if !ok || string(record.Append(nil, &got)) != string(record.Append(nil, &want)) {
			return fmt.Errorf("%q in slot %d is at LSN %d (tombstone: %v), and not at %d (%v)",
				k.key, k.slot, got.LSN, got.Tombstone, want.LSN, want.Tombstone)
		}
	}
	return nil
}

// compareStores checks that two members of a group hold the same records. It waits for a moment at
// which both end at the same LSN.
func (w *trial) compareStores(i, j int) {
	var a, b storeCopy
	w.await(10*time.Millisecond, func() error {
		if a, b = w.copyStore(i), w.copyStore(j); a.lsn != b.lsn {
			return fmt.Errorf("%s ends at %d, and %s at %d", nodeID(i), a.lsn, nodeID(j), b.lsn)
		}
		return nil
	})
	if err := a.covers(b); err != nil {
		w.fail("%s differs from %s: %v", nodeID(i), nodeID(j), err)
	}
	if err := b.covers(a); err != nil {
		w.fail("%s differs from %s: %v", nodeID(j), nodeID(i), err)
	}
}

// compareGroups is compareStores for the members of all groups.
func (w *trial) compareGroups() {
	index := map[cluster.NodeID]int{}
	for i := range w.hosts {
		index[nodeID(i)] = i
	}
	for _, g := range w.newest().Groups {
		for _, m := range g.Members[1:] {
			w.compareStores(index[g.Members[0].Node], index[m.Node])
		}
	}
}

// sweepAlone cuts the primary off just as it begins to sweep the receipts that the clients have
// left. It also sets a deleted key again. A failover drops all that, so the receipts and the
// tombstone have to come back.
func (w *trial) sweepAlone() {
	p := w.leader()
	h, n := w.hosts[p], w.hosts[p].node.Load()
	ctx, key := within(w.t, time.Minute), mainKey("revived", 0)
	if n.Set(ctx, key, nil) != nil || n.Delete(ctx, key) != nil {
		return // a lease has lapsed
	}
	alone := make(chan struct{})
	h.store.atCutoff.Store(new(func() {
		w.net.Isolate(nodeID(p))
		w.c.CutCoordinator(p, true)
		close(alone)
	}))
	for _, h := range w.hosts {
		h.wall.Store(int64(2 * time.Minute)) // the receipts of Add and Update are due
	}
	select {
	case <-alone:
	case <-time.After(20 * time.Second):
		if h.store.atCutoff.Swap(nil) != nil {
			return // no receipt was left
		}
		<-alone
	}
	w.does(-1, "sweep alone", " on %s", h.id())
	short, cancel := context.WithTimeout(ctx, w.plan.lease)
	defer cancel()
	w.trace.add("%q is set again: %v", key, n.Set(short, key, nil, kv.AckLocal()))
	w.await(50*time.Millisecond, func() error {
		if next := w.leader(); next < 0 || next == p {
			return errors.New("nobody has taken over")
		}
		return nil
	})
	w.net.Heal()
	w.c.CutCoordinator(p, false)
	w.await(10*time.Millisecond, func() error {
		if !w.well() {
			return fmt.Errorf("the nodes are %v", w.states())
		}
		return nil
	})
	w.compareStores(p, (p+1)%simNodes)
}

// beforeApply calls atCutoff, once, if an entry raises a cutoff.
func (f *storeFaults) beforeApply(recs []record.Record) {
	if len(recs) == 0 || !record.IsCutoff(recs[0].Slot, recs[0].Key) {
		return
	}
	if do := f.atCutoff.Swap(nil); do != nil {
		(*do)()
	}
}
