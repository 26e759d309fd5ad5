//go:build heavy

package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// resolver stands for a name server. All names have the same answer.
type resolver struct {
	answer  atomic.Pointer[func(context.Context) ([]net.IPAddr, error)]
	running atomic.Int32
}

func (r *resolver) LookupIPAddr(ctx context.Context, _ string) ([]net.IPAddr, error) {
	r.running.Add(1)
	defer r.running.Add(-1)
	return (*r.answer.Load())(ctx)
}

// says answers once after is closed, or at once if it is nil. Without IPs the answer is an error.
func (r *resolver) says(after <-chan struct{}, ips ...string) {
	answer := func(ctx context.Context) (found []net.IPAddr, _ error) {
		if after != nil {
			select {
			case <-after:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		if len(ips) == 0 {
			return nil, &net.DNSError{Err: "server misbehaving"}
		}
		for _, ip := range ips {
			found = append(found, net.IPAddr{IP: net.ParseIP(ip)})
		}
		return found, nil
	}
	r.answer.Store(&answer)
}

func (r *resolver) fails() { r.says(nil) }
func (r *resolver) hangs() { r.says(make(chan struct{})) }

// Two addresses that every system has.
const here, there = "127.0.0.1", "::1"

// namedPair is node a, which has a resolver, and node b, which is here and has a name.
type namedPair struct {
	*resolver
	t    *testing.T
	a, b *tcpTransport
	port string
}

func newNamedPair(t *testing.T) *namedPair {
	n := &namedPair{resolver: &resolver{}, t: t}
	n.says(nil, here)
	n.a = listen(t, TCPOptions{NodeID: "a", Secret: "plaintext", resolver: n.resolver})
	n.a.Handle("test", func(Stream) {})
	n.port = "0"
	n.b = n.start("b", here)
	_, n.port, _ = net.SplitHostPort(n.b.listener.Addr().String())
	n.b.addr = n.name()
	return n
}

func (n *namedPair) name() string { return "b.test.:" + n.port }

func (n *namedPair) start(id cluster.NodeID, ip string) *tcpTransport {
	n.t.Helper()
	tr, err := ListenTCP(net.JoinHostPort(ip, n.port), TCPOptions{NodeID: id})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { tr.Close() })
	tr.Handle("test", func(Stream) {})
	return tr.(*tcpTransport)
}

func (n *namedPair) dial(id cluster.NodeID) error {
	s, err := n.a.Dial(n.t.Context(), Peer{ID: id, Addr: n.name()}, "test")
	if err == nil {
		s.Close()
	}
	return err
}

func (n *namedPair) reaches(when string) {
	n.t.Helper()
	if err := n.dial("b"); err != nil {
		n.t.Fatalf("%s: %v", when, err)
	}
}

// isDialled lets b dial a, and waits for the look-up that this begins.
func (n *namedPair) isDialled() {
	n.t.Helper()
	s, err := n.b.Dial(n.t.Context(), Peer{ID: "a", Addr: n.a.Addr()}, "test")
	if err != nil {
		n.t.Fatal(err)
	}
	_, _ = s.Recv(n.t.Context()) // until the handler has run
	s.Close()
	n.a.book.mu.Lock()
	l := n.a.book.entry(n.name()).asking
	n.a.book.mu.Unlock()
	if l != nil {
		<-l.done
	}
}

func TestDialTakesTheLastAddress(t *testing.T) {
	testkit.RealTime(t)
	n := newNamedPair(t)
	n.fails()
	var dns *net.DNSError
	if err := n.dial("b"); !errors.Is(err, ErrUnreachable) || !errors.As(err, &dns) {
		t.Fatalf("a name that never had an address: %v", err)
	}
	n.says(nil, there, here)
	n.reaches("at the second of two addresses")
	n.fails()
	n.reaches("while look-ups fail")
	n.hangs()
	n.reaches("while look-ups hang")
	_, err := n.a.Dial(t.Context(), Peer{ID: "b", Addr: n.name()}, "other")
	if !errors.Is(err, ErrNoHandler) {
		t.Errorf("the peer's own refusal: %v", err)
	}
	if got := n.running.Load(); got != 1 {
		t.Errorf("%d look-ups of one name are under way", got)
	}
	n.a.Close()
	if got := n.running.Load(); got != 0 {
		t.Errorf("%d look-ups outlast Close", got)
	}
}

func TestDialFollowsANewAddress(t *testing.T) {
	testkit.RealTime(t)
	n := newNamedPair(t)
	n.reaches("at first")
	n.b.Close()
	moved := n.start("b", there)
	n.says(nil, there)
	n.reaches("after the move")
	n.fails()
	n.reaches("at the new address, while look-ups fail")

	// The answer comes only when the dial hangs at the last address.
	moved.Close()
	n.start("b", here)
	silent, err := net.Listen("tcp", net.JoinHostPort(there, n.port))
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	hanging := make(chan struct{})
	go func() {
		if c, err := silent.Accept(); err == nil {
			defer c.Close()
			close(hanging)
			<-t.Context().Done()
		}
	}()
	n.says(hanging, here)
	n.reaches("with a slow look-up")
}

func TestStrangerAtTheLastAddress(t *testing.T) {
	testkit.RealTime(t)
	n := newNamedPair(t)
	n.reaches("at first")
	n.b.Close()
	n.start("c", here)
	n.fails()
	for _, id := range []cluster.NodeID{"b", ""} {
		if err := n.dial(id); !errors.Is(err, ErrUnreachable) || errors.Is(err, ErrWrongPeer) {
			t.Errorf("a dial for %q: %v", id, err)
		}
	}
}

func TestDialOfAPeerThatHasOnlyDialledIn(t *testing.T) {
	testkit.RealTime(t)
	t.Run("at its source", func(t *testing.T) {
		n := newNamedPair(t)
		n.fails()
		n.isDialled()
		n.reaches("without any look-up")
	})
	t.Run("elsewhere", func(t *testing.T) {
		n := newNamedPair(t)
		n.says(nil, there)
		n.isDialled()
		n.b.Close()
		n.start("b", there)
		n.fails()
		n.reaches("while look-ups fail")
	})
}

func TestNamesAreBounded(t *testing.T) {
	testkit.RealTime(t)
	n := newNamedPair(t)
	n.reaches("at first")
	n.hangs()
	for i := range maxNames + 100 {
		n.a.dialledBy(Peer{ID: "c", Addr: fmt.Sprintf("c%d.test.:1", i)}, n.b.listener.Addr())
		if i == maxNames/2 {
			n.reaches("among many names")
		}
	}
	n.reaches("after names were forgotten")
	n.a.book.mu.Lock()
	defer n.a.book.mu.Unlock()
	if b := &n.a.book; len(b.entries) > maxNames || b.asking > maxLookAhead+1 {
		t.Errorf("%d names, and %d look-ups", len(b.entries), b.asking)
	}
}
