//go:build heavy

package kvhost

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/transport"
)

const (
	starvedDelay = 500 * time.Millisecond
	// starvedWait is how long an answer takes: longer than the time-outs of quiet hosts. A host
	// without Dir needs two answers to begin a watch.
	starvedWait = 3500 * time.Millisecond
)

// starving is a transport that reports a scheduling delay while on is set. Surveys, reports and
// watches are slow then.
type starving struct {
	transport.Transport
	on *atomic.Bool
}

func (s starving) Delays() (d cluster.Delays) {
	if s.on.Load() {
		d.Own, d.Hosts = starvedDelay, map[string]time.Duration{
			"a": starvedDelay, "b": starvedDelay, "c": starvedDelay, "d": starvedDelay,
		}
	}
	return d
}

func (s starving) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	stream, err := s.Transport.Dial(ctx, to, p)
	if err == nil && slices.Contains([]transport.Protocol{"survey", "watch", protoReport}, p) {
		stream = slowStream{stream, s.on}
	}
	return stream, err
}

type slowStream struct {
	transport.Stream
	on *atomic.Bool
}

func (s slowStream) Recv(ctx context.Context) (transport.Frame, error) {
	if s.on.Load() && !sleep(ctx, starvedWait) {
		return transport.Frame{}, ctx.Err()
	}
	return s.Stream.Recv(ctx)
}

// withStarvedHosts runs f with three hosts, and a host "d" without Dir.
func withStarvedHosts(t *testing.T, f func(*hosts)) {
	withHosts(t, func(c *hosts) {
		var on atomic.Bool
		defer on.Store(false)
		for _, id := range []string{"a", "b", "c", "d"} {
			o := c.options(id)
			if id == "d" {
				o.Dir, o.Advertise = "", "d:1"
			}
			c.open(o, func(quiet transport.Transport) transport.Transport {
				return starving{quiet, &on}
			})
		}
		c.finds("a", allIsWell)
		on.Store(true)
		f(c)
	})
}

func TestStarvedHostsAreNotTakenForDead(t *testing.T) {
	testkit.Slow(t)
	withStarvedHosts(t, func(c *hosts) {
		time.Sleep(3 * starvedWait)
		for _, h := range c.up["a"].Status().Hosts {
			if !h.SilentSince.IsZero() {
				c.Errorf("%s counts as silent", h.ID)
			}
		}
		if s := c.status("a"); !s.Starved || s.SchedulingDelay != starvedDelay {
			c.Errorf("starved %v, by %v", s.Starved, s.SchedulingDelay)
		}
		must(c.T, c.up["a"].unready())
		r, err := kvhttp.Survey(c.Context(), c.up["a"].Node())
		must(c.T, err)
		if r.Verdict != kvhttp.VerdictOK || !r.Settled || len(r.Notices) != 1 ||
			len(r.Notices[0].Nodes) != 4 || r.Nodes[1].SchedulingDelaySeconds != 0.5 {
			c.Errorf("%+v", r)
		}
	})
}

func TestStarvedWatchIsNotCutOff(t *testing.T) {
	testkit.Slow(t)
	withStarvedHosts(t, func(c *hosts) {
		n, key := c.up["d"].Node(), []byte("k")
		write := time.AfterFunc(4*starvedWait, func() {
			if err := n.Set(c.Context(), key, nil); err != nil {
				c.Error(err)
			}
		})
		defer write.Stop()
		for e, err := range n.Watch(c.within(5*time.Minute), key, kv.Now,
			kv.Progress(time.Second)) {
			if must(c.T, err); e.CutOff {
				c.Fatal("the watch is cut off")
			}
			if e.Key != nil {
				return
			}
		}
		c.Error("the watch has ended without an event")
	})
}
