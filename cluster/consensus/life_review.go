package consensus

import (
	"errors"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster/consensus/internal/membership"
)

// evidence is what others have told this coordinator about its cluster, beside probes and claims.
type evidence struct {
	// mu is also held for a whole review, so that no earlier look undoes a later one. It comes
	// before the mutexes of probes, claims and missing, and is never held across a wait.
	mu sync.Mutex
	// loss is the ErrMajorityLost that a voter with state has reported to this one without.
	loss error
	// otherView says that only another cluster has offered its view, since otherSince.
	otherView  error
	otherSince time.Time
	newViewAt  time.Time // when it last got a later view of its own cluster
}

func (e *evidence) noteLoss(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.loss = err
}

// noteView notes the outcome of watching a voter: nil for one of the coordinator's own cluster.
func (e *evidence) noteView(other error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.otherView == nil {
		e.otherSince = time.Now()
	}
	e.otherView = other
}

func (e *evidence) noteNewView() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.newViewAt = time.Now()
}

func (e *evidence) sawOtherView() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.otherView != nil
}

// review brings the coordinator's condition up to date, and returns it. It does not wait.
func (c *Coordinator) review() membership.Life {
	c.evidence.mu.Lock()
	defer c.evidence.mu.Unlock()
	if c.raft() != nil {
		c.notice(c.logSays(), nil)
	}
	_, now := c.notice(c.standing())
	return now
}

// logSays returns the event for what this voter's log says about it.
func (c *Coordinator) logSays() membership.Event {
	switch own, listed := c.own(); {
	case !c.hasState() && c.opts.StandBy && c.opts.Voter:
		return membership.NoLogNoPeer
	case !c.hasState():
		return membership.NoLog
	case !listed || !own.Votes:
		return membership.NoVote
	case c.fsm.current().IsZero():
		return membership.FirstEntry
	}
	return membership.HasVote
}

// standing returns the event for what is known of the cluster. Of several that hold, it takes the
// one that tells an operator most. The caller holds evidence.mu.
func (c *Coordinator) standing() (membership.Event, error) {
	e, inTouch := &c.evidence, c.inTouch()
	if inTouch || !c.fsm.current().IsZero() {
		e.loss = nil
	}
	if inTouch {
		e.otherView = nil
	}
	loss := e.loss
	if loss == nil {
		loss = c.loss()
	}
	if errors.Is(loss, ErrOtherCluster) {
		return membership.VotersMovedOn, loss
	}
	if err := c.orphanhood(e.newViewAt); err != nil {
		return membership.AllLogsLost, err
	}
	if err := c.rivalry(); err != nil {
		return membership.GivesWay, err
	}
	if loss != nil {
		return membership.MajorityLost, loss
	}
	// A stray host among the peers must not count while the right ones only elect a leader.
	if e.otherView != nil && time.Since(e.otherSince) >= c.stepTimeout() {
		return membership.OnlyOthersAnswer, e.otherView
	}
	if err := c.misdirection(); err != nil && !inTouch {
		return membership.WrongName, err
	}
	if c.listens() {
		return membership.NotHeardYet, nil
	}
	return membership.NoDoubt, nil
}
