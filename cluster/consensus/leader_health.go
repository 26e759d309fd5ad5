package consensus

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/node/health"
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
			_, memory = health.JudgeLeader(memory, c.leaderSigns())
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
		var v health.LeaderVerdict
		v, memory = health.JudgeLeader(memory, c.leaderSigns())
		c.giveWay(v)
		if c.stalls() {
			c.interrupted.Notify()
		}
	}
}

// giveWay carries a verdict out. It returns false if it has found a successor but could not ask it
// yet, because the head start of a failed hand-over still lasts.
func (c *Coordinator) giveWay(v health.LeaderVerdict) (done bool) {
	if len(v.To) == 0 {
		return true
	}
	term := c.raft().Term()
	to, found := c.findSuccessor(v)
	// A voter that has just come back answers this one too.
	if !found || v.ReachAll && c.reaches(v.Reach, true) ||
		v.Unheard && !c.hasMissedBeat(to.ID.Node()) {
		return true
	}
	// Another search may have ended first. A second request would depose the new leader.
	select {
	case c.handingOver <- struct{}{}:
		defer func() { <-c.handingOver }()
	case <-c.ctx.Done():
		return true
	}
	if c.raft().Term() != term || c.hasYielded() {
		return true
	}
	done = c.raft().GiveHeadStart(to.ID)
	if done && c.raft().Term() == term {
		c.log.Warn("the voters' leader is sick, it hands the lead over",
			"to", to.ID.Node(), "cause", v.Cause.String())
		c.yield(to)
	}
	return done
}

// offersLead looks for a better leader if one of the commands takes a group over, and reports
// whether it has looked. The commands are then out of date. One search serves for the failovers of
// all groups of a host.
func (l *leadership) offersLead(v cluster.View, cmds []cluster.Command) bool {
	c := l.c
	i := slices.IndexFunc(cmds, func(cmd cluster.Command) bool { return c.takesOver(v, cmd) })
	if i < 0 || c.clock.Now() < l.nextOffer {
		return false
	}
	unheard := v.Groups[cmds[i].(cluster.Begin).Group].Primary.Node.Host()
	if !c.hasMissedBeat(unheard) {
		unheard = ""
	}
	verdict := health.JudgeTakeOver(c.leaderSigns(), unheard)
	if len(verdict.To) == 0 {
		return false
	}
	if c.giveWay(verdict) {
		l.nextOffer = c.clock.Now() + 2*c.Lease()
	}
	return true
}

// takesOver reports whether a command begins a failover that would leave only members on this
// voter's host in sync.
func (c *Coordinator) takesOver(v cluster.View, cmd cluster.Command) bool {
	b, begins := cmd.(cluster.Begin)
	g := v.Groups[b.Group]
	return begins && b.To == "" && !slices.ContainsFunc(g.InSync(), func(m cluster.MemberID) bool {
		return m != g.Primary && m.Node.Host() != c.opts.ID
	})
}

// findSuccessor returns the voter that first completes a write on trial.
func (c *Coordinator) findSuccessor(v health.LeaderVerdict) (to raftnode.Server, found bool) {
	search, cancel := context.WithCancel(c.ctx)
	defer cancel()
	trial := binary.AppendUvarint(nil, uint64(v.Reach))
	if v.ReachAll {
		trial = append(trial, 1)
	}
	var first sync.Once
	fanout.All(c.raft().Servers(), func(s raftnode.Server) error {
		if !s.Votes || !slices.Contains(v.To, s.ID.Node()) {
			return nil
		}
		ctx, end := context.WithTimeout(search, v.Within+c.raft().RoundTrip(s.ID))
		defer end()
		l, err := c.link(ctx, s.Address.Peer())
		if err != nil {
			return err
		}
		rep, _ := l.Ask(ctx, wire.Request{Kind: wire.AskTrial, Generation: c.generation()}, trial)
		if rep.Err == nil && rep.Code == wire.CodeOK {
			first.Do(func() { to, found = s, true; cancel() })
		}
		return rep.Err
	})
	return to, found
}

// answerTrial is the other side of findSuccessor.
func (c *Coordinator) answerTrial(body []byte) wire.Code {
	reach, size := binary.Uvarint(body)
	all := size > 0 && len(body) > size
	// A leader that seeks a better link has a good disk, and would get the lead back at once.
	slow := reach > 0 && c.store != nil &&
		health.IsTooSlowToLead(c.store.WriteTime(), c.Delays().Own)
	if slow || c.raft() == nil || c.stalls() || c.store != nil && c.store.SetAll(nil) != nil ||
		reach > 0 && !c.reaches(time.Duration(min(reach, uint64(c.stepTimeout()))), all) {
		return wire.CodeOf(cluster.ErrUnavailable)
	}
	return wire.CodeOK
}

// reaches reports whether a majority of the voters, or all of them, answer this one in time.
func (c *Coordinator) reaches(within time.Duration, all bool) bool {
	ctx, cancel := context.WithTimeout(c.ctx, within)
	defer cancel()
	voters := slices.DeleteFunc(c.raft().Servers(), func(s raftnode.Server) bool { return !s.Votes })
	answers := fanout.All(voters, func(s raftnode.Server) bool {
		if s.ID == c.serverID() {
			return true
		}
		l, err := c.link(ctx, s.Address.Peer())
		if err != nil {
			return false
		}
		rep, _ := l.Ask(ctx, wire.Request{Kind: wire.AskLoss, Generation: c.generation()}, nil)
		return rep.Err == nil && rep.Code == wire.CodeOK
	})
	answered := len(slices.DeleteFunc(answers, func(ok bool) bool { return !ok }))
	return answered == len(voters) || !all && answered > len(voters)/2
}

// yielded is a term that this voter has handed over. If it still leads in it at the time until, the
// other voter has failed to stand for election.
type yielded struct {
	term  uint64
	until time.Time
}

// yield hands the lead over. Raft's main loop may wait for the disk, and learn only much later that
// the term is over. So the coordinator stops acting as the leader by itself.
func (c *Coordinator) yield(to raftnode.Server) {
	term := c.raft().Term()
	if c.raft().AskToLead(to) {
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
	if at := c.followed.Load(); at != nil {
		s.Followed = *at
	}
	if c.store != nil {
		s.Write = c.store.WriteTime()
		if began, writes := c.store.WritingSince(); writes {
			s.Stall = s.Now.Sub(began)
		}
	}
	for _, v := range c.raft().Servers() {
		id := v.ID.Node()
		switch {
		case !v.Votes || id == c.opts.ID:
		case !c.raft().Reachable(v.ID):
			s.Missing++
		default:
			silence := c.stretchFor(id, max(c.Lease(), cluster.DefaultLease)*5/4)
			s.Followers = append(s.Followers, health.Follower{ID: id,
				Delay: d.Hosts[id], Breaks: c.raft().Breaks(v.ID),
				RoundTrip: c.raft().RoundTrip(v.ID),
				Mute:      c.isMute(id, silence, false)})
		}
	}
	return s
}

// lastRequest is when the last request of a voter arrived. If none has since this voter began to
// lead, it is when isMute first asked about that voter.
type lastRequest struct {
	at      time.Time
	arrived bool
}

// noteRequest notes that a request has arrived, if it is from a voter that isMute has asked about.
func (c *Coordinator) noteRequest(from cluster.NodeID) {
	if _, watched := c.asked.Load(string(from)); watched {
		c.asked.Store(string(from), lastRequest{time.Now(), true})
	}
}

// isMute reports whether no request of a voter has arrived for some time, although the view knows
// its node. That node sends heartbeats, and a voter with a disk also sends its marks. With proof
// set, a voter counts as mute until its first request.
func (c *Coordinator) isMute(id string, limit time.Duration, proof bool) bool {
	v, _ := c.asked.LoadOrStore(id, lastRequest{at: time.Now()})
	last := v.(lastRequest)
	_, beats := c.fsm.latest().Nodes[cluster.NodeID(id)]
	return beats && c.store != nil && (time.Since(last.at) > limit || proof && !last.arrived)
}

// isDeaf reports whether all other voters that answer this leader have missed a heartbeat, or have
// sent none yet. The fault is then probably its own, such as a closed port. A failover would make a
// node of its own host the primary, with nobody else in sync. A leader that has yielded has sent
// the heartbeats elsewhere itself.
func (c *Coordinator) isDeaf() bool {
	others := c.leaderSigns().Followers
	return c.hasYielded() || len(others) > 0 && !slices.ContainsFunc(others,
		func(f health.Follower) bool { return !c.hasMissedBeat(f.ID) })
}

// hasMissedBeat reports whether a voter has missed a heartbeat, or has sent none yet.
func (c *Coordinator) hasMissedBeat(id string) bool {
	return c.isMute(id, c.stretchFor(id, c.Lease())*2/3, true)
}

// stretchFor returns a time-out for an exchange with one voter.
func (c *Coordinator) stretchFor(id string, d time.Duration) time.Duration {
	return sched.Stretch(d, c.Delays().With(cluster.NodeID(id)))
}
