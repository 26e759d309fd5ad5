//go:build heavy

package kvhost_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// firewalled is a transport that cannot dial the host that closed names.
type firewalled struct {
	transport.Transport
	transport.Identified
	transport.Clustered
	closed *atomic.Value
}

func (f firewalled) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	if to.ID != f.NodeID() && f.closed.Load() == to.ID.Host() {
		return nil, transport.ErrUnreachable
	}
	return f.Transport.Dial(ctx, to, p)
}

// withFirewall gives a host a firewalled transport.
func withFirewall(closed *atomic.Value) func(int, *kvhost.Options) {
	return func(_ int, o *kvhost.Options) {
		t := o.Transport
		o.Transport = firewalled{t, t.(transport.Identified), t.(transport.Clustered), closed}
	}
}

// The leader's port is closed, and only the primary has lost its connection. The leader still
// reaches every voter, and hears one. It must not make its own host the only one in sync.
func TestLeaderThatThePrimaryCannotDialGivesWay(t *testing.T) {
	testkit.Slow(t)
	var closed atomic.Value
	inWard(t, withFirewall(&closed), func(t *testing.T, w ward) {
		primary, sick, third := w.apart()
		w.SlowDisk(third, 50*time.Millisecond)
		w.write(primary, 2*time.Second)
		w.has(third, cluster.SlowDisk)
		closed.Store(kvtest.ID(sick))
		defer closed.Store("")
		w.Network.Cut(cluster.NodeID(kvtest.ID(primary)), cluster.NodeID(kvtest.ID(sick)))
		if longest, _ := w.write(third, 10*time.Second); longest > 3*time.Second ||
			w.Primary(sickKey) != primary {
			t.Errorf("a write took %v; %v", longest, w.group(third))
		}
	})
}

// The port closes while the primary is the only member in sync. The primary dials its replicas,
// brings them in sync, and hands over.
func TestLonePrimaryBehindAClosedPort(t *testing.T) {
	testkit.Slow(t)
	for name, missed := range map[string]int{"from the log": 1, "from a checkpoint": 200} {
		t.Run(name, func(t *testing.T) {
			var closed atomic.Value
			inWard(t, func(i int, o *kvhost.Options) {
				withFirewall(&closed)(i, o)
				o.Node.MinInSync, o.Node.LogBytes, o.Node.JournalBytes = 1, 64<<10, -1
			}, func(t *testing.T, w ward) { w.closeLonePrimary(&closed, missed) })
		})
	}
}

// closeLonePrimary lets both replicas miss some writes, and then closes the primary's port.
func (w ward) closeLonePrimary(closed *atomic.Value, missed int) {
	t := w.t
	sick, a, b := w.apart()
	w.FillDisk(a, 0)
	w.FillDisk(b, 0)
	key := func(i int) []byte { return fmt.Append(nil, "missed", i) }
	for i := range missed {
		if err := w.Node(sick).Set(t.Context(), key(i), make([]byte, 4<<10)); err != nil {
			t.Fatal(err)
		}
	}
	if g := w.group(sick); len(g.InSync()) != 1 {
		t.Fatalf("the primary is not alone: %v", g)
	}
	closed.Store(kvtest.ID(sick))
	defer closed.Store("")
	w.Heal()
	time.Sleep(10 * time.Second)
	if g := w.group(a); g.Primary.Node.Host() == kvtest.ID(sick) {
		t.Fatalf("the primary has stayed: %v", g)
	}
	w.write(b, time.Second)
	for i := range missed {
		if _, err := w.Node(a).Get(t.Context(), key(i)); err != nil {
			t.Fatal(err)
		}
	}
}

// The primary's host leads the voters, and does not hear the only member that could take over.
func TestLeaderThatOneVoterCannotDialGivesWay(t *testing.T) {
	testkit.Slow(t)
	var closed atomic.Value
	inWard(t, withFirewall(&closed), func(t *testing.T, w ward) {
		heir, sick, third := w.apart()
		w.write(heir, time.Millisecond) // a write shows that both replicas have a link to it
		if err := w.Node(heir).HandOver(t.Context(), kvtest.ID(sick)); err != nil {
			t.Fatal(err)
		}
		w.SlowDisk(third, 50*time.Millisecond)
		w.write(sick, 3*time.Second)
		w.has(third, cluster.SlowDisk)
		closed.Store(kvtest.ID(sick))
		defer closed.Store("")
		w.Network.Cut(cluster.NodeID(kvtest.ID(heir)), cluster.NodeID(kvtest.ID(sick)))
		time.Sleep(10 * time.Second)
		if longest, _ := w.write(heir, time.Second); longest > 3*time.Second ||
			w.leader(heir) == sick {
			t.Errorf("a write took %v, the leader is %d; %v", longest, w.leader(heir), w.group(heir))
		}
	})
}
