package main

import (
	"sync/atomic"
	"time"
)

// stats count what INFO tells.
type stats struct {
	connected, blocked    atomic.Int64
	connections, rejected atomic.Int64
	commands, perSecond   atomic.Int64
	hits, misses          atomic.Int64
	received, sent        atomic.Int64 // bytes
	errors                atomic.Int64

	expiredBefore, evictedBefore atomic.Int64 // the node's counts at the last CONFIG RESETSTAT
}

// counts are what a client adds to the stats. To add each at once would cost more than a command.
type counts struct{ commands, hits, misses int64 }

func (n *counts) read(found bool) {
	if found {
		n.hits++
	} else {
		n.misses++
	}
}

// count lets the server know what the client has done since the last call.
func (c *client) count() {
	if c.counts.commands > 0 {
		c.activity.turns.Add(1)
	}
	s := &c.s.stats
	move(&c.counts.commands, &s.commands)
	move(&c.counts.hits, &s.hits)
	move(&c.counts.misses, &s.misses)
	move(&c.requests.Received, &s.received)
	c.publish()
}

func move(from *int64, to *atomic.Int64) {
	if *from != 0 {
		to.Add(*from)
		*from = 0
	}
}

// measure keeps perSecond up to date until stop is closed.
func (s *stats) measure(stop <-chan struct{}) {
	for {
		before, began := s.commands.Load(), time.Now()
		select {
		case <-stop:
			return
		case <-time.After(time.Second):
		}
		done := max(s.commands.Load()-before, 0)
		s.perSecond.Store(int64(float64(done)/sinceSeconds(began) + 0.5))
	}
}

func configResetStat(c *client, _ [][]byte) {
	c.count()
	s, node := &c.s.stats, c.s.node.Status()
	for _, n := range []*atomic.Int64{&s.connections, &s.rejected, &s.commands, &s.perSecond,
		&s.hits, &s.misses, &s.received, &s.sent, &s.errors} {
		n.Store(0)
	}
	s.expiredBefore.Store(node.Expired)
	s.evictedBefore.Store(node.Evicted)
	c.OK()
}
