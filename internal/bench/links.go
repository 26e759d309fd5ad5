package main

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
)

// links is the network between three hosts: a proxy in front of each. All connections lead through
// it, also while they are healthy.
//
// A proxy learns who has dialled from the bytes that it passes on, because both stores greet with
// their own address. Only etcd's probes of health do not, and are never delayed.
type links struct {
	addrs [member.Hosts]string
	ports [member.Hosts]context.CancelFunc
	all   sync.WaitGroup

	mu    sync.Mutex
	state [member.Hosts][member.Hosts]link
}

// link is the state of the way between two hosts.
type link struct {
	roundTrip time.Duration
	flaps     time.Time // since when; zero: it does not
}

// flapTime is how long a flapping link is silent, and then how long it works.
const flapTime = 2 * time.Second

// arrival is when bytes arrive that are sent now. A silent link loses none, because TCP repeats.
func (l link) arrival(now time.Time) time.Time {
	if into := now.Sub(l.flaps) % (2 * flapTime); !l.flaps.IsZero() && into < flapTime {
		now = now.Add(flapTime - into)
	}
	return now.Add(l.roundTrip / 2)
}

// distant returns links that all have a round trip. The clients of PostgreSQL name no host, and are
// all that far from its server.
func distant(roundTrip time.Duration, store string) *links {
	n, far := new(links), link{roundTrip: roundTrip}
	for host := range member.Hosts {
		n.setAll(host, far)
	}
	if store == lanePostgres {
		n.set(0, 0, far)
	}
	return n
}

// open passes the connections to addrs on to behind.
func (n *links) open(addrs, behind [member.Hosts]string) error {
	n.addrs = addrs
	for i, addr := range addrs {
		l, err := listenSoon(addr)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithCancel(context.Background())
		n.ports[i] = func() { _ = l.Close(); cancel() }
		n.all.Go(func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				n.all.Go(func() { n.relay(ctx, c, i, behind[i]) })
			}
		})
	}
	return nil
}

// listenSoon listens on an address that was just found free. A process that another work is
// starting may still hold a copy of the socket that found it so.
func listenSoon(addr string) (l net.Listener, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	err = member.Await(ctx, func() error {
		l, err = net.Listen("tcp", addr)
		return err
	})
	return l, err
}

// closePort ends the connections to a host, and refuses new ones. Those that it dials stay.
func (n *links) closePort(host int) { n.ports[host]() }

func (n *links) close() {
	for _, closePort := range n.ports {
		if closePort != nil {
			closePort()
		}
	}
	n.all.Wait()
}

func (n *links) set(a, b int, l link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.state[a][b], n.state[b][a] = l, l
}

// setAll changes both links of a host.
func (n *links) setAll(host int, l link) {
	n.set(host, (host+1)%member.Hosts, l)
	n.set(host, (host+2)%member.Hosts, l)
}

func (n *links) get(a, b int) link {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.state[a][b]
}

// relay serves one connection to a host.
func (n *links) relay(ctx context.Context, near net.Conn, to int, addr string) {
	defer near.Close()
	far, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer far.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _, _ = near.Close(), far.Close() })
	var from atomic.Int32
	from.Store(int32(to)) // not known yet; a host's link to itself is perfect
	back := func([]byte) time.Time { return n.get(int(from.Load()), to).arrival(time.Now()) }
	forth := func(b []byte) time.Time {
		for i, addr := range n.addrs {
			if int(from.Load()) == to && i != to && bytes.Contains(b, []byte(addr)) {
				from.Store(int32(i))
				return back(b).Add(n.get(i, to).roundTrip) // TCP's own handshake
			}
		}
		return back(b)
	}
	var both sync.WaitGroup
	both.Go(func() { carry(ctx, cancel, near, far, forth) })
	both.Go(func() { carry(ctx, cancel, far, near, back) })
	both.Wait()
}

// carry passes on one direction of a connection, and then its end.
func carry(ctx context.Context, fail func(), from, to net.Conn, arrival func([]byte) time.Time) {
	type packet struct {
		data []byte // empty at the end
		due  time.Time
	}
	queue := make(chan packet, 4096)
	go func() {
		defer close(queue)
		for buf := make([]byte, 32<<10); ; {
			n, _ := from.Read(buf)
			queue <- packet{bytes.Clone(buf[:n]), arrival(buf[:n])}
			if n == 0 {
				return
			}
		}
	}()
	brief, err := newAlarm()
	if err != nil {
		fail()
	} else {
		defer brief.Close()
	}
	for p := range queue {
		switch d := time.Until(p.due); {
		case d <= 0, ctx.Err() != nil:
		case d >= time.Millisecond:
			select {
			case <-time.After(d):
			case <-ctx.Done():
			}
		case brief.sleep(d) != nil:
			fail()
		}
		if len(p.data) == 0 {
			_ = to.(*net.TCPConn).CloseWrite()
		} else if _, err := to.Write(p.data); err != nil {
			fail()
		}
	}
}
