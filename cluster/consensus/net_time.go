package consensus

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/hessonite/kv/cluster/consensus/internal/fanout"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/clock/clustertime"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/transport"
)

// This file connects the host's clock of package clustertime to the voters.

// timeSource is where a node finds that clock. The alias keeps the embedded field unexported.
type timeSource = private.Part[*clustertime.Clock]

func (c *Coordinator) time() *clustertime.Clock { return *private.Of(&c.timeSource) }

func (c *Coordinator) keepTime() {
	env := clustertime.Env{Voters: c.timeVoters, Ask: c.askTime, Keep: c.noteTime, Logger: c.log}
	if c.opts.Passive {
		env.AskWatched = c.askWatchedTime
	}
	c.time().Run(c.ctx, env)
}

// timeKey is the note that holds the last agreed time, in Unix ns.
const timeKey = "hessonite/time"

func (c *Coordinator) noteTime(unixNano int64) bool {
	c.note(timeKey, binary.BigEndian.AppendUint64(nil, uint64(unixNano)),
		func([]byte) bool { return true })
	return !c.fsm.current().IsZero()
}

// recallTime tells the clock the time that was agreed before this voter's restart.
func (c *Coordinator) recallTime() {
	if c.store == nil {
		return
	}
	if b := c.noted(timeKey); len(b) == 8 {
		c.time().Recall(int64(binary.BigEndian.Uint64(b)))
	}
}

// watchedVoter is the stream on which a passive coordinator gets its views.
type watchedVoter struct {
	*wire.Watcher
	open context.Context // ends with the stream
}

// askWatchedTime asks over that stream, because hundreds of workers should not each keep another.
func (c *Coordinator) askWatchedTime(
	ctx context.Context, question []byte, sending func(),
) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, c.silenceTimeout())
	defer cancel()
	for {
		next := c.rewatched.Wait()
		if w := c.watched.Load(); w != nil {
			defer context.AfterFunc(w.open, cancel)()
			sending()
			return timeIn(w.Ask(ctx, c.timeRequest(), question))
		}
		select {
		case <-next:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (c *Coordinator) timeRequest() wire.Request {
	return wire.Request{Kind: wire.AskTime, Generation: c.generation()}
}

// timeVoters returns whom to ask for the time. The leader is always among them, so a host that can
// get a lease can also get the time.
func (c *Coordinator) timeVoters() (others []string, votes bool) {
	votes = c.raft() != nil && !c.isStandbyOrUnlisted() &&
		(c.hasState() || lists(c.opts.Peers, c.opts.ID))
	for _, p := range c.others() {
		others = append(others, p.ID)
	}
	if p := c.leader.Load(); p != nil && !slices.Contains(others, string(p.ID)) {
		others, votes = append(others, string(p.ID)), false // its list of voters is out of date
	}
	return others, votes
}

func (c *Coordinator) askTime(
	ctx context.Context, voter string, question []byte, sending func(),
) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, c.silenceTimeout())
	defer cancel()
	l, err := c.linkTo(ctx, voter)
	if err != nil {
		return nil, err
	}
	sending()
	rep, _ := l.Ask(ctx, c.timeRequest(), question)
	return timeIn(rep)
}

// timeIn returns the body of an answer to a request for the time.
func timeIn(rep wire.Reply) ([]byte, error) {
	if rep.Err != nil || rep.Code == wire.CodeOK {
		return rep.Body, rep.Err
	}
	return nil, wire.ErrorOf(rep.Code, string(rep.Body))
}

// linkTo returns a connection to a voter, at any address that is known for it.
func (c *Coordinator) linkTo(ctx context.Context, voter string) (*wire.Link, error) {
	var addrs []transport.Peer
	for _, p := range c.known() {
		if p.ID == voter {
			addrs = append(addrs, p.transportPeer())
		}
	}
	if p := c.leader.Load(); p != nil && string(p.ID) == voter && !slices.Contains(addrs, *p) {
		addrs = append(addrs, *p)
	}
	for _, to := range addrs {
		if l := c.openLink(to); l != nil {
			return l, nil
		}
	}
	// A host without a view dials the voters all the time, and so finds out when one is up.
	if c.View().Version == 0 {
		addrs = slices.DeleteFunc(addrs, c.missing.justFailed)
	}
	if len(addrs) == 0 {
		return nil, transport.ErrUnreachable
	}
	return fanout.First(ctx, addrs, c.link, func(*wire.Link) {})
}
