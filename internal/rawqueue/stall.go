package rawqueue

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// This file finds due jobs that wait although a worker could take them. It goes by the jobs and the
// leases alone, so it does not depend on the cause.

// LongWait is how long a job may be due before the status asks why. It leaves consumers time to
// restart.
const LongWait = time.Minute

// Capacity is how many jobs a consumer runs at once, and which. It is a part of the consumer's ID,
// so publishing it costs no write.
type Capacity struct {
	Workers int
	PerLane int    // 0 means no limit
	Type    string // the TypeID of the values that it knows
	// Process is the result of ProcessOf. CapacityOf leaves it empty.
	Process string
}

// NewConsumerID returns an ID that no other consumer has.
func (c Capacity) NewConsumerID() string {
	return fmt.Sprintf("%.16s%s%s-%d-%d-%s", rand.Text(), processMark, c.Process, c.Workers,
		c.PerLane, c.Type)
}

// CapacityOf takes the ID of a consumer, or the queue key of its lease.
func CapacityOf(consumer string) (c Capacity) {
	_, rest, _ := strings.Cut(consumer, "-")
	_, _ = fmt.Sscanf(rest, "%d-%d-%s", &c.Workers, &c.PerLane, &c.Type) // the rest stays zero
	return c
}

// Stall is a job that has waited long, although workers are free and its lane has room.
type Stall struct {
	Free   int // workers; 0 means that there is no stall
	Waited time.Duration

	qkey  string
	usage Usage
}

// Usage is what the consumers were doing in one look, or in several.
type Usage struct {
	renewed map[string]time.Duration // by consumer: how long ago it has renewed its lease
	running map[string]bool          // queue keys
	// These count the running jobs.
	ofConsumer map[string]int
	ofLane     map[Lane]int
}

// leaseIn returns the length of the lease at a consumer's key, and when it was last renewed.
func leaseIn(it kv.Item) (ttl time.Duration, renewed time.Time) {
	millis, _ := strconv.ParseInt(string(it.Value), 10, 64)
	ttl = time.Duration(millis) * time.Millisecond
	return ttl, it.ExpiresAt.Add(-ttl)
}

// readUsage adds the present running jobs to those that were seen before.
func (f *figures) readUsage(before map[string]bool) Usage {
	u := Usage{map[string]time.Duration{}, map[string]bool{}, map[string]int{}, map[Lane]int{}}
	maps.Copy(u.running, before)
	f.each(Consumers, func(it kv.Item) bool {
		_, renewed := leaseIn(it)
		u.renewed[f.q.QueueKey(it.Key)[len(Consumers):]] = f.now.Sub(renewed)
		return true
	}, kv.Limit(sample))
	for _, kind := range (Filter{State: IsRunning}).Kinds() {
		f.each(kind, func(it kv.Item) bool {
			u.running[f.q.QueueKey(it.Key)] = true
			return true
		}, kv.KeysOnly(), kv.Limit(MaxCount))
	}
	for qkey := range u.running {
		u.ofConsumer[ClaimOf(qkey).Consumer]++
		u.ofLane[LaneAt(qkey)]++
	}
	return u
}

// freeFor returns how many workers could take a job of a lane that has waited for so long.
//
// The lease of an idle consumer outlasts its death by minutes. So while others work, a consumer
// counts only if it has renewed its lease since the job became due.
func (u Usage) freeFor(l Lane, waited time.Duration) (free int) {
	for id, renewed := range u.renewed {
		c := CapacityOf(id)
		hasRoom := l == "" || c.PerLane == 0 || u.ofLane[l] < c.PerLane
		if hasRoom && (renewed < waited || len(u.running) == 0) {
			free += min(max(c.Workers-u.ofConsumer[id], 0), MaxCount)
		}
	}
	return free
}

// findStall returns the late job that has waited longest of those which could start.
func (f *figures) findStall() (s Stall) {
	if len(f.late) == 0 || f.Paused {
		return s
	}
	u := f.readUsage(nil)
	for l, qkey := range f.late {
		if waited := f.waited(qkey); waited > s.Waited {
			if free := u.freeFor(l, waited); free > 0 {
				s = Stall{free, waited, qkey, u}
			}
		}
	}
	return s
}

// ConfirmStall returns the zero Stall unless the job still waits, and the workers are still free. A
// job that ran in either look counts as running in both, so a consumer that is merely between two
// jobs has no free worker.
func (q Queue) ConfirmStall(ctx context.Context, n *kv.Node, s Stall) Stall {
	f := q.newFigures(ctx, n)
	s.Free = f.readUsage(s.usage.running).freeFor(LaneAt(s.qkey), s.Waited)
	if _, err := n.Lookup(ctx, q.Key(s.qkey)); err != nil || f.err != nil || s.Free == 0 {
		return Stall{}
	}
	return s
}
