//go:build heavy

package node

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// slowProxy passes the connections to l on to addr, with no more than so many bytes a second in
// each direction, until the test ends.
func slowProxy(t *testing.T, l net.Listener, addr string, bytes int) {
	var all sync.WaitGroup
	var mu sync.Mutex
	open := map[net.Conn]bool{}
	closed := false
	keep := func(c net.Conn) bool {
		mu.Lock()
		defer mu.Unlock()
		if closed {
			c.Close()
			return false
		}
		open[c] = true
		return true
	}
	t.Cleanup(func() {
		l.Close()
		mu.Lock()
		closed = true
		for c := range open {
			c.Close()
		}
		mu.Unlock()
		all.Wait()
	})
	pass := func(to, from net.Conn) {
		defer to.Close()
		defer from.Close()
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for b := make([]byte, bytes/100); ; <-tick.C {
			n, err := from.Read(b)
			if _, werr := to.Write(b[:n]); err != nil || werr != nil {
				return
			}
		}
	}
	all.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			d, err := net.Dial("tcp", addr)
			if err != nil || !keep(c) || !keep(d) {
				c.Close()
				continue
			}
			all.Go(func() { pass(d, c) })
			all.Go(func() { pass(c, d) })
		}
	})
}

// behind is a transport that others reach through a proxy.
type behind struct {
	transport.Transport
	addr string
}

func (b behind) Addr() string { return b.addr }

// The same over real connections: a record that takes longer than the silence that ends a link.
func TestSlowLinkOverTCP(t *testing.T) {
	testkit.Slow(t)
	listen := func(id cluster.NodeID) transport.Transport {
		tr, err := transport.ListenTCP("127.0.0.1:0",
			transport.TCPOptions{NodeID: id, ClusterID: "test"})
		if err != nil {
			t.Fatal(err)
		}
		front, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		slowProxy(t, front, tr.Addr(), 1_000_000)
		return behind{tr, front.Addr().String()}
	}
	g := openPair(t, listen("n1"), listen("n2"))
	g.follow()
	moves, version := g.replica.Status().Transitions, g.coordinator.View().Version
	g.put(make([]byte, 4_500_000))
	g.inStep(moves, version)
}
