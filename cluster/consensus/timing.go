package consensus

import (
	"math/rand/v2"
	"reflect"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/sched"
)

// Delays implements cluster.DelayReporter, with what the transport reports.
func (c *Coordinator) Delays() cluster.Delays { return cluster.DelaysOf(c.opts.Transport) }

// delay returns the longest scheduling delay of this process and of the voters.
func (c *Coordinator) delay() time.Duration {
	d := c.Delays()
	longest := d.Own
	if len(d.Hosts) > 0 {
		for _, p := range c.known() {
			longest = max(longest, d.With(cluster.NodeID(p.ID)))
		}
	}
	return longest
}

// stretch returns a time-out for an exchange with the voters.
func (c *Coordinator) stretch(d time.Duration) time.Duration { return sched.Stretch(d, c.delay()) }

// patience returns how long one step among voters may take before it counts as failed.
func (c *Coordinator) patience() time.Duration { return c.stretch(4 * c.opts.Timing.Heartbeat) }

// quiet returns how long another coordinator may be silent while it is asked, before it counts as
// dead: one lease, but not less than voters take to notice that their leader is gone.
func (c *Coordinator) quiet() time.Duration {
	return c.stretch(max(c.opts.Cluster.Lease, 2*c.opts.Timing.Heartbeat))
}

// stretchRaft keeps Raft's time-outs in line with the delays. When a load begins, it has to act
// before the first of them is over. So its period must not keep step with Badger's timers of 50 ms:
// of two timers that are due together, the first loses a turn of the scheduler.
func (c *Coordinator) stretchRaft() {
	sched.Every(c.ctx, c.opts.Timing.Heartbeat/13, func(time.Time) {
		r, want := c.raft(), c.stretch(c.opts.Timing.Heartbeat)
		is := r.ReloadableConfig().HeartbeatTimeout
		if want > is || want < is*3/4 || want < is && want == c.opts.Timing.Heartbeat {
			c.timingMu.Lock()
			defer c.timingMu.Unlock()
			setTimeouts(r, want)
		}
	})
}

// watchLeader makes a follower stand for election soon after the leader has fallen silent. Raft
// looks only now and then, and so takes up to three time-outs to notice.
func (c *Coordinator) watchLeader() {
	base := c.opts.Timing.Heartbeat
	for pause := base; sleep(c.ctx, pause); {
		r, limit := c.raft(), c.stretch(base)
		left := limit - time.Since(r.LastContact())
		// The random part keeps two followers from standing at the same moment.
		pause = min(left, base) + rand.N(base/2)
		if left > 0 {
			continue
		}
		pause = base
		if leader, _ := r.LeaderWithID(); leader != "" && r.State() == raft.Follower &&
			!c.inbox.answeredWithin(limit) {
			c.timingMu.Lock()
			setTimeouts(r, limit+1)
			setTimeouts(r, limit) // Raft looks at once when its time-out gets shorter
			c.timingMu.Unlock()
		}
	}
}

// setTimeouts sets how long a follower, a candidate and a leader wait for the others. Raft demands
// at all times that the leader does not wait longer than a follower. The caller holds timingMu.
func setTimeouts(r *raft.Raft, d time.Duration) {
	conf := r.ReloadableConfig()
	setLeaderTimeout(r, min(d, conf.HeartbeatTimeout))
	conf.HeartbeatTimeout, conf.ElectionTimeout = d, d
	if r.ReloadConfig(conf) == nil {
		setLeaderTimeout(r, d)
	}
}

// setLeaderTimeout sets Raft's LeaderLeaseTimeout, after which a leader without answers steps down.
// No starved voter can lead with a fixed one, and ReloadConfig leaves it out. So this function
// reaches into Raft, which reads its configuration from an atomic.Value at each use. If a later
// release of Raft has no such field, the time-out stays as it is. No lease depends on it.
func setLeaderTimeout(r *raft.Raft, d time.Duration) {
	field := reflect.ValueOf(r).Elem().FieldByName("conf")
	if !field.IsValid() || field.Type() != reflect.TypeFor[atomic.Value]() {
		return
	}
	value := (*atomic.Value)(unsafe.Pointer(field.UnsafeAddr()))
	if conf, ok := value.Load().(raft.Config); ok {
		conf.LeaderLeaseTimeout = d
		value.Store(conf)
	}
}
