//go:build heavy

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// The trail is what the clients of Follow and AllGroups read. One writer takes one step after the
// other. Step s is a batch that deletes key s-trailLength and sets key s. So a checker knows what
// the keys were at any moment, and which change comes next.

const (
	trailLanes  = 8               // the steps take turns in them; the keys of a lane are in one slot
	trailLength = 48 * trailLanes // more than one page of a scan
)

type trail struct {
	prefix string
	lanes  [trailLanes]string // what the keys of each begin with
	acked  atomic.Int64       // the last step that was acknowledged
}

func (t *trail) key(step int) []byte {
	return fmt.Appendf(nil, "%s%d", t.lanes[step%trailLanes], step)
}

func stepOf(key string) int {
	step, _ := strconv.Atoi(key[strings.LastIndexByte(key, '}')+1:])
	return step
}

// seedTrail takes the first trailLength steps. Follow waits for every slot of its prefix, so all
// lanes are in one slot if some slots have no owner.
func (w *trial) seedTrail() {
	t := &w.trail
	if t.prefix = "trail-"; !w.newest().Unowned().IsEmpty() {
		t.prefix = fmt.Sprintf("trail-{%s}-", mainKey("lane", 0))
	}
	for lane := range trailLanes {
		t.lanes[lane] = fmt.Sprintf("%s{%s}", t.prefix, mainKey("lane", lane))
		var batch kv.Batch
		for step := lane; step < trailLength; step += trailLanes {
			batch.Set(t.key(step), nil)
		}
		_, err := w.first().Write(within(w.t, time.Minute), &batch)
		must(w.t, err)
	}
	t.acked.Store(trailLength - 1)
}

// startTrail starts the writer and its readers.
func (w *trial) startTrail() {
	w.client(8001, 30*time.Millisecond, atLevel(w.trailWriter()))
	prefix := w.trail.prefix
	w.startFollower(8002, &follower{mirror: mirror{prefix: prefix}, ofTrail: true})
	w.startFollower(8003, &follower{mirror: mirror{prefix: prefix}, ofTrail: true, brief: true})
	if !w.plan.lossy { // a forced failover may drop what its scan has shown, and no event says so
		w.startGroupsWatcher(8004)
	}
}

// trailWriter repeats each step with one ID until it is acknowledged.
func (w *trial) trailWriter() clientStep {
	t, id := &w.trail, kv.NewRequestID()
	return func(ctx context.Context, _ *rand.Rand, n *kv.Node) {
		step := int(t.acked.Load()) + 1
		var batch kv.Batch
		batch.Delete(t.key(step - trailLength))
		batch.Set(t.key(step), nil)
		if _, err := n.Write(ctx, &batch, kv.Once(id)); err == nil {
			id = kv.NewRequestID()
			t.acked.Add(1)
		}
	}
}

// keepsTrail reports whether no acknowledged step is ever lost.
func (p plan) keepsTrail() bool { return !p.lossy && !p.wander }

// isMoment checks that keys are what each group of a view held after some step, and not before the
// step least.
func (t *trail) isMoment(keys map[string]kv.Version, v cluster.View, least int) error {
	var groups [trailLanes]cluster.GroupID
	last := map[cluster.GroupID]int{}
	for lane := range groups {
		g, _ := v.Owner(cluster.KeySlot(t.key(lane)))
		groups[lane], last[g.ID] = g.ID, least
	}
	for k := range keys {
		g := groups[stepOf(k)%trailLanes]
		last[g] = max(last[g], stepOf(k))
	}
	for k := range keys {
		if end := last[groups[stepOf(k)%trailLanes]]; stepOf(k) <= end-trailLength {
			return fmt.Errorf("it should be at step %d, and still has %q", end, k)
		}
	}
	if len(keys) != trailLength { // no lane can have more than its share by now
		return fmt.Errorf("it has %d keys of %d", len(keys), trailLength)
	}
	return nil
}

// change is one half of a step.
type change struct {
	step    int
	deleted bool
}

// trailOrder checks that the changes of each lane follow each other, each once, and that those of
// a group are in order.
type trailOrder struct {
	next [trailLanes]change // zero: not known
	last map[cluster.GroupID]int
}

// orderAfter returns the order of the changes that follow a complete copy. With nil, the first
// change of a lane may be any.
func orderAfter(keys map[string]kv.Version) *trailOrder {
	o := &trailOrder{last: map[cluster.GroupID]int{}}
	for k := range keys {
		if step := stepOf(k) + trailLanes; step > o.next[step%trailLanes].step {
			o.next[step%trailLanes] = change{step, true}
		}
	}
	return o
}

func (o *trailOrder) take(e kv.Event) error {
	got := change{stepOf(string(e.Key)), e.Deleted}
	then := change{got.step + trailLanes, true}
	if e.Deleted {
		got.step += trailLength
		then = change{got.step, false}
	}
	lane, group := got.step%trailLanes, e.Version.Group()
	want, last := o.next[lane], o.last[group]
	o.next[lane], o.last[group] = then, got.step
	switch {
	case want != change{} && got != want:
		return fmt.Errorf("%+v at %v, and %+v is due", got, e.Version, want)
	case got.step < last:
		return fmt.Errorf("%+v at %v, after step %d of that group", got, e.Version, last)
	}
	return nil
}
