package main

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/replica"
)

// A server that is told to end does so in steps, so that its clients do not notice. It hands over
// what it leads, and answers meanwhile. The other servers do not tell of it any more, and it sends
// those who ask it on to the primary, also readers of replicas, until all have heard of it. Then it
// closes each connection when that is idle.

const (
	handOverTimeout = 5 * time.Second        // in which a replica in sync has to take over; more of them may be tried
	handOverPause   = 100 * time.Millisecond // between two tries
	sendOnTimeout   = 5 * time.Second        // for clients that asked something in the same time before
	sendOnPause     = 20 * time.Millisecond
	idlePause       = 100 * time.Millisecond // without a command: the connection is idle
	idleTimeout     = time.Second            // in which connections have to be idle; then each is closed behind an answer
)

// leaving is how far a server is in closing connections.
type leaving = int32

const (
	staying   leaving = iota
	whenIdle          // a connection is closed when nothing has come for idlePause
	whenItCan         // a connection is closed when all that has come is answered
)

// giveWay is what comes before connections are closed. ctx ends if clients cannot be served any
// more.
func (s *server) giveWay(ctx context.Context) {
	if !s.cfg.clustered() {
		return
	}
	s.handOver(ctx)
	if st := s.node.Status(); st.Role != replica.RoleReplica || st.Primary == "" {
		return // nobody answers instead
	}
	s.peers.Hide()
	s.sendsOn.Store(true)
	ctx, cancel := context.WithTimeout(ctx, sendOnTimeout)
	defer cancel()
	tick := time.NewTicker(sendOnPause)
	defer tick.Stop()
	for s.watchdog.unaware(time.Now().Add(-sendOnTimeout)) {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// handOver makes a replica lead in the place of this server, if it leads and there is one.
func (s *server) handOver(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	for {
		st := s.node.Status()
		if st.State != replica.Primary && st.State != replica.Draining || len(linked(st)) == 0 {
			return
		}
		err := s.node.HandOver(ctx, "")
		if err == nil {
			// Until the new primary has heard of its role, it sends clients back to this server.
			_ = s.node.Wait(ctx, func(st kv.Status) bool { return st.State == replica.Following })
			return
		}
		s.log.Debug("no replica has taken over yet", "error", err)
		select {
		case <-ctx.Done():
			s.log.Warn("no replica takes over: clients of this server have to wait for a failover", "error", err)
			return
		case <-time.After(handOverPause):
		}
	}
}

// dismiss closes connections, each when it is idle. It returns when all are gone, or have had their
// time.
func (s *server) dismiss() {
	began := time.Now()
	s.leaving.Store(whenIdle)
	s.watchdog.each(func(c *client) { c.waitForMore() }) // those that wait already
	tick := time.NewTicker(idlePause)
	defer tick.Stop()
	for s.stats.connected.Load() > 0 && time.Since(began) < goodbyeTimeout {
		<-tick.C
		if time.Since(began) > idleTimeout {
			s.leaving.Store(whenItCan)
		}
	}
}

// waitForMore lets a client that is idle go after idlePause.
func (c *client) waitForMore() { _ = c.conn.SetReadDeadline(time.Now().Add(idlePause)) }

// activity is what a client has done lately, for others to see.
type activity struct {
	turns  atomic.Uint32 // in which it sent commands
	sentOn atomic.Bool   // it was told which server serves what it asked for

	// Of the watchdog.
	seen uint32
	last atomic.Int64 // when it was seen to have sent something, in Unix nanoseconds
}

// see notes whether the client has done something since the last look.
func (a *activity) see(now time.Time) {
	if n := a.turns.Load(); n != a.seen {
		a.seen = n
		a.last.Store(now.UnixNano())
	}
}

// unaware reports whether a client that has asked something since a moment does not know yet that
// another server answers.
func (w *watchdog) unaware(since time.Time) (found bool) {
	w.each(func(c *client) {
		a := &c.activity
		recent := a.turns.Load() > 0 && max(c.since.UnixNano(), a.last.Load()) > since.UnixNano()
		found = found || recent && !a.sentOn.Load()
	})
	return found
}
