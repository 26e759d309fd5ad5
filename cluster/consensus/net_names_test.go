//go:build heavy

package consensus_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// names says where addresses lead that do not lead to themselves.
type names struct {
	sync.Map
	lookups atomic.Int64
}

const unknownName, blackHole = "unknown", "black hole"

func (n *names) use(o *consensus.Options) {
	readmit(o)
	o.Transport = resolving{o.Transport, n}
}

type resolving struct {
	transport.Transport
	names *names
}

func (r resolving) Dial(ctx context.Context, to transport.Peer,
	p transport.Protocol) (transport.Stream, error) {
	r.names.lookups.Add(1)
	switch at, _ := r.names.Load(to.Addr); at {
	case nil:
	case unknownName:
		return nil, fmt.Errorf("%w: %w", transport.ErrUnreachable,
			&net.DNSError{Err: "no such host", Name: to.Addr})
	case blackHole:
		<-ctx.Done()
		return nil, ctx.Err()
	default:
		to.Addr = at.(string)
	}
	return r.Transport.Dial(ctx, to, p)
}

// All hosts restart, and for a while their names lead astray. No request fails for good.
func TestNamesLeadAstrayForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, n := readmitting(t, 3), &names{}
		g.opts = n.use
		for _, wrong := range [][]string{{"mem://v2", "mem://v3", "mem://v1"},
			{unknownName, blackHole, blackHole}} {
			g.kill("v1", "v2", "v3")
			for i, p := range g.peers {
				n.Store(p.Addr, wrong[i])
			}
			g.all()
			f := g.open("f")
			if _, err := f.Voters(within(t, 10*time.Second)); err == nil ||
				errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("while the names lead to %q: %v", wrong, err)
			}
			n.Clear()
			_, err := f.Voters(within(t, 6*time.Second))
			must(t, err)
			g.shut("f")
		}
	})
}

// A host that starts long before the others says once who is missing, and dials at a modest rate.
func TestFirstHostWaitsQuietly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		var mu sync.Mutex
		n := &names{}
		g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
			n.use(o)
			o.Logger = hclog.New(&hclog.LoggerOptions{Output: &log, Mutex: &mu})
		})
		wait := testkit.BySize(time.Minute, time.Minute, 5*time.Minute)
		_, _ = g.open("v1").Voters(within(t, wait))
		mu.Lock()
		said := log.String()
		mu.Unlock()
		if rate := float64(n.lookups.Load()) / wait.Seconds(); strings.Count(said, "\n") != 2 ||
			rate > 30 {
			t.Errorf("%.0f dials a second, and the log says:\n%s", rate, said)
		}
		g.open("v3")
		g.open("v2")
		g.allVote(3 * time.Second)
	})
}

// A voter that was away for long gets the log at once, so the next host can be restarted.
func TestVoterThatWasLongAwayCatchesUpAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 3)
		leader, away := g.leaderOf(t), "v1"
		if leader == away {
			away = "v2"
		}
		g.kill(away)
		decide(t, g.members[leader], announce("b"))
		time.Sleep(23 * time.Second) // Raft's own pause would have just begun
		c := g.open(away)
		g.until(time.Second, "it has the log", func() bool {
			return len(consensus.Decided(c).Nodes) == 2
		})
	})
}

func TestMissingNamesEachVoterDespiteAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &names{}
		g := newGroup(t, 5, t.TempDir(), n.use)
		g.all()
		g.allVote(5 * time.Second)
		v1 := g.members["v1"]
		must(t, v1.Missing(t.Context()))
		n.Store("mem://v3", unknownName)
		g.network.Hang("v1", "v4")
		g.kill("v5")
		err := v1.Missing(t.Context())
		for _, want := range []string{"v3", "does not resolve", "v4", "does not answer", "v5",
			"unreachable"} {
			if err == nil || !strings.Contains(err.Error(), want) ||
				strings.Contains(err.Error(), "v2") {
				t.Errorf("want %q: %v", want, err)
			}
		}
		g.shut("v1")
		if err := v1.Missing(t.Context()); !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

// A second process with an empty directory does not displace the voter that runs under its ID.
func TestSecondProcessGetsNoSeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 3)
		for i, p := range g.peers {
			end, err := g.network.Listen(transport.MemoryOptions{NodeID: cluster.NodeID(p.ID),
				Addr: "mem://twin"})
			must(t, err)
			o := consensus.Options{ID: p.ID, Dir: t.TempDir(), Transport: end, Readmit: true}
			o.Peers = append(o.Peers, g.peers...)
			o.Peers[i].Addr = end.Addr()
			twin, err := consensus.Open(t.Context(), o)
			must(t, err)
			time.Sleep(time.Second)
			if s := twin.Status(); s.Last > 0 || !g.voting() {
				t.Errorf("the second %s: %v", p.ID, s)
			}
			must(t, errors.Join(twin.Close(), end.Close()))
		}
	})
}

// A first voter that died at once is unknown to the cluster that the others bootstrapped later. It
// comes in.
func TestFounderThatWasLeftOutComesIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// v1 stores nothing after it has bootstrapped. Otherwise an election could end before v1
		// dies, and the two would have a cluster that rightly refuses the later one.
		var founded atomic.Pointer[consensus.Coordinator]
		dead := make(chan struct{})
		g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
			readmit(o)
			consensus.StallWrites(o, func() <-chan struct{} {
				if c := founded.Load(); o.ID == "v1" && c != nil && c.Status().Last > 0 {
					return dead
				}
				return nil
			})
		})
		v1 := g.open("v1")
		founded.Store(v1)
		g.open("v2")
		g.until(time.Minute, "v1 bootstraps", func() bool { return v1.Status().Last > 0 })
		time.Sleep(time.Second) // long enough for an election
		g.network.Kill("v1")
		founded.Store(nil)
		close(dead)
		g.kill("v1")
		g.empty("v2")
		g.open("v3")
		g.allVote(10 * time.Second)
		g.open("v1")
		g.allVote(10 * time.Second)
	})
}
