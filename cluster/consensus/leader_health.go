package consensus

import (
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/health"
	"github.com/hessonite/kv/internal/sched"
	"github.com/hessonite/kv/internal/wait"
)

// Every lease and every command waits for the leader's disk and its processors. So a leader that is
// sick hands the lead to a voter that is well. Raft bears an election at any time, so nothing but
// speed depends on this.

// watchHealth looks at this voter while it leads, until the coordinator closes.
func (c *Coordinator) watchHealth() {
	var memory health.LeaderMemory
	for {
		began := c.began.Wait()
		if c.leading.Load() == nil && !c.raft().IsLeader() {
			select {
			case <-began:
				c.asked.Clear()
				continue
			case <-c.ctx.Done():
				return
			}
		}
		if wait.Sleep(c.ctx, health.Period) != nil {
			return
		}
		var to string
		var cause cluster.Ailment
		if to, cause, memory = health.JudgeLeader(memory, c.leaderSigns()); to != "" {
			c.log.Warn("the voters' leader is sick, it hands the lead over",
				"to", to, "cause", cause.String())
			c.yield(to)
		}
		if c.stalls() {
			c.interrupted.Notify()
		}
	}
}

// yielded is a term that this voter has handed over. If it still leads in it at the time until, the
// other voter has failed to stand for election.
type yielded struct {
	term  uint64
	until time.Time
}

// yield hands the lead over. Raft's main loop may wait for the disk, and learn only much later that
// the term is over. So the coordinator stops acting as the leader by itself.
func (c *Coordinator) yield(to string) {
	term := c.raft().Term()
	if c.raft().HandOverTo(to) {
		c.yielded.Store(&yielded{term, time.Now().Add(c.silenceTimeout())})
		c.interrupted.Notify()
	}
}

// hasYielded reports whether another voter is being elected in place of this one, or has been.
func (c *Coordinator) hasYielded() bool {
	y := c.yielded.Load()
	return y != nil && y.term == c.raft().Term() && time.Now().Before(y.until)
}

func (c *Coordinator) leaderSigns() health.LeaderSigns {
	d := c.Delays()
	s := health.LeaderSigns{Now: time.Now(), Delay: d.Own}
	if s.Leads = c.raft().IsLeader() && !c.hasYielded(); !s.Leads {
		return s
	}
	if c.store != nil {
		s.Write = c.store.WriteTime()
		if began, writes := c.store.WritingSince(); writes {
			s.Stall = s.Now.Sub(began)
		}
	}
	for _, v := range c.raft().Servers() {
		id := v.ID.Node()
		takes, known := c.raft().AppendTime(v.ID)
		if known && v.Votes && id != c.opts.ID && c.raft().Reachable(v.ID) {
			s.Followers = append(s.Followers, health.Follower{ID: id, Append: takes,
				Delay: d.Hosts[id], Breaks: c.raft().Breaks(v.ID),
				Mute: c.isMute(id, max(c.Lease(), cluster.DefaultLease)*5/4+4*takes)})
		}
	}
	return s
}

// noteRequest notes that a request has arrived, if it is from a voter that isMute has asked about.
func (c *Coordinator) noteRequest(from cluster.NodeID) {
	if _, watched := c.asked.Load(string(from)); watched {
		c.asked.Store(string(from), time.Now())
	}
}

// isMute reports whether no request of a voter has arrived for some time, although the view knows its
// node. That node sends heartbeats, and a voter with a disk also sends its marks.
func (c *Coordinator) isMute(id string, limit time.Duration) bool {
	last, _ := c.asked.LoadOrStore(id, time.Now())
	_, beats := c.fsm.latest().Nodes[cluster.NodeID(id)]
	return beats && c.store != nil && time.Since(last.(time.Time)) > sched.Stretch(limit, c.Delays().With(cluster.NodeID(id)))
}

// isDeaf reports whether all other voters that answer this leader have missed a heartbeat. The fault
// is then probably its own, such as a closed port. A failover would make a node of its own host the
// primary, with nobody else in sync.
func (c *Coordinator) isDeaf() bool {
	others := c.leaderSigns().Followers
	return len(others) > 0 && !slices.ContainsFunc(others,
		func(f health.Follower) bool { return !c.isMute(f.ID, c.Lease()*2/3) })
}
