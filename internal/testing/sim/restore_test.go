//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// Some runs have a second part, in which an operator puts a backup in the place of the group, by
// the steps in docs/tasks/backup.md. Clients and faults go on meanwhile. A restore takes acknowledged
// writes back, which the clients of the first part would report. So this part has clients of its
// own (restore_marks_test.go).

// restoreMidway is that part.
func (w *trial) restoreMidway() {
	w.assignAll()
	w.rest()
	before := w.dump(w.leader())
	old, _ := mainGroup(w.newest())
	w.trace.add("the second part begins")
	w.ending.Store(false)
	w.faulty.Store(true)
	marks := w.startMarks(old.ID)
	op := &restorer{w: w, r: w.rng(8020), marks: marks}
	op.i = op.r.IntN(simNodes)
	w.danger <- struct{}{} // the operator takes copies away, so the nemesis must not
	w.operators.Go(func() {
		defer func() { <-w.danger }()
		defer op.ended.Store(true)
		op.run()
	})
	for n, more := 0, 3; n < 30 && more > 0; n++ {
		w.starveHosts(100 + n)
		w.disturbRestore(100+n, w.rng(8100+uint64(n)))
		if op.ended.Load() {
			more--
		}
	}
	w.heal()
	if w.operators.Wait(); w.t.Failed() {
		return
	}
	w.repair()
	w.ending.Store(true)
	w.clients.Wait()
	w.rest()
	marks.finish(before, w.dump(w.leader()))
	w.finishMirrors()
}

// disturbRestore does one thing to the cluster. Most faults end soon, or the operator would get
// nowhere until all of them have ended.
func (w *trial) disturbRestore(n int, r *rand.Rand) {
	i := r.IntN(simNodes)
	j := (i + 1 + r.IntN(simNodes-1)) % simNodes
	switch x := r.IntN(10); {
	case x < 3:
		w.faultLinks(n, r, i, j)
	case x < 5:
		w.faultCoordinator(n, r, i)
	case x < 7:
		w.faultHost(n, r, i, j)
	case w.plan.disk: // only a process dies
		w.does(n, "kill", " %s", nodeID(i))
		w.bury(i)
	default:
		w.kill(n, i)
	}
	w.restartAll()
	time.Sleep(between(r, 0, 400*time.Millisecond))
	if r.IntN(3) > 0 {
		w.healLinks()
		for i := range simNodes {
			w.c.CutCoordinator(i, false)
		}
	}
}

// restorer is the operator.
type restorer struct {
	w     *trial
	r     *rand.Rand
	marks *marks
	i     int // the node that gets the backup
	ended atomic.Bool
}

// errNotYet makes the operator look again.
var errNotYet = errors.New("not yet")

// run repeats each step until it has succeeded.
func (op *restorer) run() {
	for _, step := range []struct {
		name string
		do   func(context.Context) error
	}{
		{"back up", op.backUp}, {"back up again", op.backUp}, {"detach", op.detach},
		{"restore", op.restore}, {"release", op.release}, {"adopt", op.adopt}, {"rejoin", op.rejoin},
	} {
		time.Sleep(between(op.r, 0, 300*time.Millisecond))
		// After a Reset among starved hosts, the last copy is guarded for three stretched leases.
		limit, cancel := context.WithTimeout(context.Background(),
			2*repairLimit+3*cluster.MaxStretchedLease)
		err := insist(limit, func() error {
			// Some tries are broken off. Others have the time for a paced backup or restore.
			d := pick(op.r, between(op.r, time.Millisecond, time.Second), 10*time.Second)
			ctx, cancel := context.WithTimeout(limit, d)
			defer cancel()
			err := step.do(ctx)
			op.w.trace.add("restore: %s: %v", step.name, err)
			return err
		})
		if cancel(); err != nil {
			op.w.fail("the operator of a restore cannot %s: %v", step.name, err)
			return
		}
	}
}

// on gives a command to a node, if it runs.
func (op *restorer) on(i int, command func(*kv.Node) error) error {
	if i < 0 {
		return errNotYet
	}
	n := op.w.hosts[i].node.Load()
	if n == nil {
		return errNotYet
	}
	err := command(n)
	if op.w.hosts[i].node.Load() != n {
		// A killed node may finish the command, but in a directory that it does not restart with.
		return errors.Join(errNotYet, err)
	}
	return err
}

func (op *restorer) backUp(ctx context.Context) error {
	return op.on(op.r.IntN(simNodes), func(n *kv.Node) error { return op.w.backup(ctx, op.r, n) })
}

func (op *restorer) detach(ctx context.Context) error {
	op.marks.backedUp(op.w.backups.end)
	return op.on(op.i, func(n *kv.Node) error {
		if op.w.leader() == op.i {
			return errors.Join(errNotYet, n.HandOver(ctx, ""))
		}
		return n.Detach(ctx)
	})
}

// restore sometimes gives the node a file that is cut short. A restore that fails changes nothing.
func (op *restorer) restore(ctx context.Context) error {
	files, cut := slices.Clone(op.w.backups.latest()), op.r.IntN(3) == 0
	if last := &files[len(files)-1]; cut {
		*last = (*last)[:op.r.IntN(len(*last))]
	}
	return op.on(op.i, func(n *kv.Node) error {
		if n.Status().State == replica.Failed {
			return errors.Join(errNotYet, op.w.reset(ctx, n, op.i))
		}
		before, err := scanVersions(ctx, n, "", kv.EarlierData())
		if err != nil {
			return err
		}
		if err = restore(ctx, n, files); err == nil {
			if cut {
				op.w.fail("%s has restored a file that is cut short", nodeID(op.i))
			}
			return nil
		}
		after, failed := scanVersions(context.WithoutCancel(ctx), n, "", kv.EarlierData())
		if failed == nil && n.Status().State == replica.Unassigned && !maps.Equal(before, after) {
			op.w.fail("a restore has failed (%v), and has changed the data of %s", err, nodeID(op.i))
		}
		return err
	})
}

func (op *restorer) release(ctx context.Context) error {
	if _, owned := mainGroup(op.w.newest()); !owned {
		return nil
	}
	return op.on(op.w.leader(), func(n *kv.Node) error {
		return n.ReleaseSlots(ctx, cluster.AllSlots())
	})
}

func (op *restorer) adopt(ctx context.Context) error {
	op.marks.adopting.Store(true)
	if g, owned := mainGroup(op.w.newest()); owned && g.ID != op.marks.old {
		return nil
	}
	return op.on(op.i, func(n *kv.Node) error {
		_, err := n.AssignSlots(ctx, cluster.AllSlots(), kv.Adopt())
		return err
	})
}

// rejoin moves the other nodes to the new group. Some are reset. Others keep the old data, which
// goes further than the backup, until their sync is complete.
func (op *restorer) rejoin(ctx context.Context) (amiss error) {
	for i := range simNodes {
		amiss = errors.Join(amiss, op.on(i, func(n *kv.Node) (err error) {
			switch g, member := op.w.newest().GroupOf(nodeID(i)); {
			case member && g.ID != op.marks.old:
				return nil
			case !member:
				now, _ := mainGroup(op.w.newest()) // a failover may have followed the restore
				err = n.Replicate(ctx, string(now.Primary.Node), kv.Async())
			case op.r.IntN(2) == 0:
				err = op.w.reset(ctx, n, i)
			default:
				err = n.Detach(ctx)
			}
			return fmt.Errorf("%s is not in the new group: %v", nodeID(i), err)
		}))
	}
	return amiss
}
