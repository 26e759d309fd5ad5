package transport

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
)

// This file remembers where names have led, for the time when they cannot be looked up.

const (
	maxNames     = 4096 // then the one that was not used for longest is forgotten
	maxAddrs     = 4    // that are kept of one look-up
	maxLookAhead = 16   // with so many look-ups under way, a peer that dials in starts no other
)

// addressBook has an entry for each "name:port" that was dialled, or that a peer has advertised.
// All that it calls an address is an "IP:port".
type addressBook struct {
	mu      sync.Mutex
	entries map[string]*nameEntry
	uses    uint64
	asking  int // look-ups under way
}

// nameEntry is what is known about one name. The book's mutex guards it.
type nameEntry struct {
	found  []string       // by the last look-up that succeeded
	source string         // the IP from which the peer has last dialled, with the name's port
	good   string         // where the last dial succeeded
	node   cluster.NodeID // who was last known by this name
	asking *lookUp
	used   uint64
}

// lookUp is one question to the resolver. All dials of a name share it. It outlasts them, so that
// an answer that comes too late for one dial serves the next.
type lookUp struct {
	began time.Time
	done  chan struct{} // closed when addrs or err is set
	addrs []string
	err   error
}

// hasName reports whether dialling addr needs a look-up.
func hasName(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return false
	}
	_, err = netip.ParseAddr(host)
	return err != nil
}

// entry finds or makes the entry of a name. The caller holds mu.
func (b *addressBook) entry(name string) *nameEntry {
	e := b.entries[name]
	if e == nil {
		if len(b.entries) >= maxNames {
			b.forgetOne()
		}
		e = &nameEntry{}
		b.entries[name] = e
	}
	b.uses++
	e.used = b.uses
	return e
}

func (b *addressBook) forgetOne() {
	oldest, used := "", b.uses
	for name, e := range b.entries {
		if e.used <= used {
			oldest, used = name, e.used
		}
	}
	delete(b.entries, oldest)
}

// last returns the addresses that a name had, the most promising first, and who was there.
func (b *addressBook) last(name string) (addrs []string, node cluster.NodeID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := b.entry(name)
	for _, addr := range slices.Concat([]string{e.good}, e.found, []string{e.source}) {
		if addr != "" && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs, e.node
}

// reached notes that a dial of a name has succeeded.
func (b *addressBook) reached(p Peer, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := b.entry(p.Addr)
	e.good, e.node = addr, p.ID
}

// dialledBy notes where an admitted peer is. This end may have to dial it for the first time when
// the name server is gone: replicas dial each other only in a failover. The source of a connection
// can be a router, or another interface, so the name is also looked up ahead of need.
func (t *tcpTransport) dialledBy(p Peer, from net.Addr) {
	if !hasName(p.Addr) {
		return
	}
	ip, _, _ := net.SplitHostPort(from.String())
	_, port, _ := net.SplitHostPort(p.Addr)
	source := net.JoinHostPort(ip, port)
	t.book.mu.Lock()
	e := t.book.entry(p.Addr)
	unsure := e.found == nil || e.source != source && !slices.Contains(e.found, source)
	ask := unsure && t.book.asking < maxLookAhead
	e.source, e.node = source, p.ID
	t.book.mu.Unlock()
	if ask {
		t.lookUp(p.Addr)
	}
}

// lookUp returns the look-up of a name that is under way, or begins one.
func (t *tcpTransport) lookUp(name string) *lookUp {
	t.mu.Lock() // or Close might not wait for the goroutine
	defer t.mu.Unlock()
	t.book.mu.Lock()
	defer t.book.mu.Unlock()
	e := t.book.entry(name)
	if e.asking != nil {
		return e.asking
	}
	l := &lookUp{began: time.Now(), done: make(chan struct{})}
	if t.closed {
		l.err = ErrClosed
		close(l.done)
		return l
	}
	e.asking = l
	t.book.asking++
	t.running.Go(func() {
		defer close(l.done)
		l.addrs, l.err = t.resolve(name)
		t.book.answered(e, l)
	})
	return l
}

func (b *addressBook) answered(e *nameEntry, l *lookUp) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e.asking = nil
	b.asking--
	if l.err != nil {
		return
	}
	e.found = slices.Clone(l.addrs[:min(len(l.addrs), maxAddrs)])
	if !slices.Contains(l.addrs, e.good) {
		e.good = ""
	}
}

// resolve returns at least one address, or an error.
func (t *tcpTransport) resolve(name string) (addrs []string, _ error) {
	ctx, cancel := context.WithTimeout(t.ctx, t.stretch(t.o.HandshakeTimeout, ""))
	defer cancel()
	resolver := t.o.resolver
	if resolver == nil {
		resolver = net.DefaultResolver
	}
	host, port, _ := net.SplitHostPort(name)
	ips, err := resolver.LookupIPAddr(ctx, host)
	if err == nil && len(ips) == 0 {
		err = &net.DNSError{Err: "no address", Name: host, IsNotFound: true}
	}
	for _, ip := range ips {
		addrs = append(addrs, net.JoinHostPort(ip.String(), port))
	}
	return addrs, err
}
