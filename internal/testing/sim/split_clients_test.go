//go:build heavy

package sim

import (
	"context"
	"math/rand/v2"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// doomedKeys are there from the start, and are deleted one by one. So a group's old copy of a shard
// has keys that must not come back.
const doomedKeys = 40

// line is an entry that is written once.
type line struct {
	key     []byte
	version kv.Version
	acked   time.Time
}

// startGrowthClients starts the clients of a run with splits.
func (w *trial) startGrowthClients() {
	const ms = time.Millisecond
	for i, b := range []bank{spreadBank, slotBank} {
		k := uint64(i)
		w.client(10+k, 80*ms, w.useRegister)
		w.client(12+k, 50*ms, w.writeLedger)
		w.client(14+k, 30*ms, w.readLine)
		w.client(16+k, 300*ms,
			func(ctx context.Context, r *rand.Rand, n *kv.Node) { w.transfer(ctx, r, n, b) })
	}
	w.client(21, 40*ms, w.readBehind)
	w.client(22, 400*ms, w.audit)
	w.client(24, 60*ms, w.fillLog)
	w.client(25, 200*ms, w.readOwnWrite)
	w.client(26, 80*ms, w.useExpiring)
	w.client(27, 100*ms, w.writeBrief)
	w.client(28, 150*ms, w.deleteDoomed)
	w.client(29, 700*ms, w.countOld)
	w.client(33, 50*ms, w.follows)
	w.client(listerStream, 50*ms, w.newLister().step)
	w.client(200, 200*ms, w.countByAdd)
	w.client(210, 200*ms, w.countByUpdate)
	w.client(220, 200*ms, w.onceCounter())
	w.client(240, 200*ms, w.countPlainly)
	w.client(240, 500*ms, w.contender())
	if l := &w.growth.spare; w.plan.spare {
		w.client(50, 50*ms, func(ctx context.Context, r *rand.Rand, n *kv.Node) {
			w.lookForOld(ctx, r, n, l)
			w.count(ctx, r, n, l)
		})
	}
}

// someLine is an acknowledged entry, mostly a recent one.
func (w *trial) someLine(r *rand.Rand) line {
	l := &w.history.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.order) == 0 || r.IntN(4) == 0 {
		return pick(r, w.growth.old...)
	}
	return l.order[max(0, len(l.order)-1-r.IntN(pick(r, 2, 20)))]
}

// readLine reads an entry in one of the ways that must show it, whichever group has it now.
func (w *trial) readLine(ctx context.Context, r *rand.Rand, n *kv.Node) {
	l := w.someLine(r)
	age := min(time.Since(l.acked), time.Minute) * 9 / 10 // clocks drift
	opts := pick(r, nil, []kv.ReadOption{kv.Linearizable()}, []kv.ReadOption{kv.AtLeast(l.version)},
		[]kv.ReadOption{kv.Stale(age)})
	// Do not wait long: other groups may answer.
	ctx, cancel := context.WithTimeout(ctx, pick(r, 100*time.Millisecond, 400*time.Millisecond))
	defer cancel()
	if it, ok := w.lookup(ctx, n, l.key, opts...); ok && it.Version != l.version {
		w.fail("%q was acknowledged at %v, and %s answers %#v with version %q",
			l.key, l.version, n.Status().ID, opts, it.Version)
	}
}

// readBehind writes to a new group, and reads at a node that has not heard of it, if there is one.
func (w *trial) readBehind(ctx context.Context, r *rand.Rand, _ *kv.Node) {
	key, v := mainKey("behind", r.IntN(1000)), w.newest()
	g, _ := v.Owner(cluster.KeySlot(key))
	for _, i := range r.Perm(len(w.hosts)) {
		late, p := w.hosts[i].awake(), w.running(g.Primary.Node)
		if late == nil || p == nil || late.View().Knows(g.ID) {
			continue
		}
		wrote, err := w.put(ctx, p, key, "new")
		if err != nil {
			return
		}
		delay(ctx, 2*time.Millisecond)
		if it, ok := w.lookup(ctx, late, key, kv.Stale(time.Millisecond)); ok &&
			later(wrote, it.Version) {
			w.fail("%s answers a stale read of %q from a shard that has left", nodeID(i), key)
		}
		return
	}
}

// writeBrief writes an entry that expires soon, perhaps while its shard is held.
func (w *trial) writeBrief(ctx context.Context, r *rand.Rand, n *kv.Node) {
	ttl := between(r, time.Millisecond, 500*time.Millisecond)
	_ = n.Set(ctx, mainKey("brief", r.IntN(1000)), nil, kv.TTL(ttl), kv.AckLocal())
}

// deleteDoomed deletes the next of those keys, and looks for an earlier one.
func (w *trial) deleteDoomed(ctx context.Context, r *rand.Rand, n *kv.Node) {
	if w.deleted < doomedKeys && n.Delete(ctx, mainKey("doomed", w.deleted)) == nil {
		w.deleted++
		w.growth.deleted.Store(int64(w.deleted))
	}
	if w.deleted > 0 {
		w.staysDeleted(ctx, n, r.IntN(w.deleted))
	}
}

func (w *trial) staysDeleted(ctx context.Context, n *kv.Node, i int) {
	if it, err := n.Lookup(ctx, mainKey("doomed", i)); err == nil {
		w.fail("%q was deleted, and is back through %s at %v", it.Key, n.Status().ID, it.Version)
	}
}

// countOld checks the sum of keys: all groups together show each old entry once, at every moment.
func (w *trial) countOld(ctx context.Context, r *rand.Rand, n *kv.Node) {
	how := pick(r, kv.Linearizable(), kv.Stale(time.Minute))
	way := pick(r, "Count", "Scan", "GetMany")
	if count, err := w.countBy(ctx, n, way, how); err == nil && count != oldKeys {
		w.fail("%s (%T) through %s finds %d of %d keys", way, how, n.Status().ID, count, oldKeys)
	}
}

func (w *trial) countBy(
	ctx context.Context, n *kv.Node, way string, how kv.ReadScanOption,
) (count int, err error) {
	switch way {
	case "Count":
		return n.Count(ctx, []byte("old-"), how)
	case "Scan":
		for _, err = range n.Scan(ctx, []byte("old-"), how) {
			count++
		}
		return count, err
	}
	var keys [][]byte
	for _, l := range w.growth.old {
		keys = append(keys, l.key)
	}
	items, err := n.GetMany(ctx, keys, how)
	for i, it := range items {
		if it.Version == w.growth.old[i].version {
			count++
		}
	}
	return count, err
}
