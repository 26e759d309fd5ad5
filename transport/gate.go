package transport

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// gate limits the number of connections in the handshake, which is the phase in which unknown peers
// can be. When the gate is full, a new connection still gets in, and an older one has to go: the
// oldest of the host that has the most. So silent connections keep nobody out. A real node finishes
// its handshake within a few round trips, and a host full of unknown peers only replaces its own
// connections.
type gate struct {
	max int

	mu      sync.Mutex
	waiting []*entrant // in order of arrival
}

// entrant is a connection in the handshake.
type entrant struct {
	raw  net.Conn
	host netip.Addr
	out  bool // it had to go
}

// enter lets a connection in. If another connection has to go for it, enter sets that one's
// deadline to the past.
func (g *gate) enter(raw net.Conn) *entrant {
	e := &entrant{raw: raw, host: hostOf(raw.RemoteAddr())}
	g.mu.Lock()
	g.waiting = append(g.waiting, e)
	var victim *entrant
	if len(g.waiting) > g.max {
		victim = g.expel()
	}
	g.mu.Unlock()
	if victim != nil {
		victim.raw.SetDeadline(time.Unix(1, 0))
	}
	return e
}

// expel removes and returns the oldest entrant of the host that has the most. Under mu.
func (g *gate) expel() *entrant {
	count := make(map[netip.Addr]int, len(g.waiting))
	most := 0
	for _, e := range g.waiting {
		count[e.host]++
		most = max(most, count[e.host])
	}
	i := slices.IndexFunc(g.waiting, func(e *entrant) bool { return count[e.host] == most })
	victim := g.waiting[i]
	victim.out = true
	g.waiting = slices.Delete(g.waiting, i, i+1)
	return victim
}

// pass takes a connection out of the gate. It returns false if the connection had to go. Its
// deadline has then passed, or will in a moment.
func (g *gate) pass(e *entrant) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if e.out {
		return false
	}
	if i := slices.Index(g.waiting, e); i >= 0 {
		g.waiting = slices.Delete(g.waiting, i, i+1)
	}
	return true
}

// hostOf returns what counts as one host: an IPv4 address, or an IPv6 network of 64 bits, because a
// single host can use all addresses of such a network.
func hostOf(a net.Addr) netip.Addr {
	t, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	ip := t.AddrPort().Addr().Unmap().WithZone("")
	if ip.Is6() {
		if p, err := ip.Prefix(64); err == nil {
			return p.Addr()
		}
	}
	return ip
}
