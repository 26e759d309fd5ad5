package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/examples/redisserver/internal/resp"
	"github.com/hessonite/kv/transport"
)

const (
	// MaxMessage bounds a message between two servers.
	MaxMessage = 64 << 10
	// AskTimeout bounds the wait for another server's answer.
	AskTimeout = 5 * time.Second

	cardProtocol     transport.Protocol = "redisserver/1"
	handOverProtocol transport.Protocol = "redisserver/handover/1"

	tellTimeout = time.Second // below AskTimeout, so that the asker hears that there is no leader
	redialMin   = 100 * time.Millisecond
	redialMax   = 2 * time.Second
)

// card is what a server tells another about itself when a stream is opened between the two.
type card struct {
	Clients string           `json:"clients"` // host:port for clients
	Voters  []consensus.Peer `json:"voters,omitempty"`
	Fresh   bool             `json:"fresh,omitempty"` // it has never heard of a cluster
}

// ErrMalformed means that a message of another server cannot be read.
var ErrMalformed = errors.New("malformed answer of another server")

// parseCard reads a card. It owns what it returns.
func parseCard(b []byte) (card, error) {
	var c card
	if len(b) > MaxMessage {
		return c, fmt.Errorf("%w: %d bytes", ErrMalformed, len(b))
	}
	if err := json.Unmarshal(b, &c); err != nil {
		return card{}, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if _, _, err := net.SplitHostPort(c.Clients); err != nil || len(c.Clients) > cluster.MaxAddr {
		return card{}, fmt.Errorf("%w: address for clients", ErrMalformed)
	}
	if err := CheckVoters(c.Voters); err != nil {
		return card{}, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return c, nil
}

// Directory knows the client addresses of the other servers, which the cluster's view lacks, and
// whether those servers are up. It holds a stream to each.
type Directory struct {
	t    transport.Transport
	self card
	log  hclog.Logger

	Secure bool // clients speak TLS

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	remove  []func() // of the handlers
	hidden  func()   // removes that of the card

	Coordinator atomic.Pointer[consensus.Coordinator] // nil until it is open
	Fresh       atomic.Bool                           // until then: this server knows of no cluster

	mu    sync.Mutex // never held across I/O
	known map[cluster.NodeID]entry
}

type entry struct {
	clients string
	up      bool
	cancel  context.CancelFunc // of the goroutine that holds the stream
	addr    string             // that it dials
}

// NewDirectory returns an empty Directory for the server with the given client address.
func NewDirectory(t transport.Transport, clients string, log hclog.Logger) *Directory {
	d := &Directory{t: t, self: card{Clients: clients}, log: log, known: map[cluster.NodeID]entry{}}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// Serve answers other servers.
func (d *Directory) Serve() {
	d.hidden = d.Handle(cardProtocol, func(s transport.Stream) {
		defer s.Close()
		mine := d.self
		if c := d.Coordinator.Load(); c != nil {
			ask, cancel := context.WithTimeout(d.ctx, tellTimeout)
			mine.Voters, _ = c.Voters(ask) // none without a leader; the asker retries
			cancel()
		} else {
			mine.Fresh = d.Fresh.Load()
		}
		b, err := json.Marshal(mine)
		if err != nil {
			d.log.Error("own card", "error", err)
			return
		}
		if err := s.Send(d.ctx, transport.Frame{Head: b}); err != nil {
			return
		}
		_, _ = s.Recv(d.ctx) // until either end leaves
	})
}

// Hide makes other servers see this one as down, so that they send no clients here.
func (d *Directory) Hide() { d.hidden() }

// Handle serves a protocol until Close, or until remove is called.
func (d *Directory) Handle(p transport.Protocol, h func(transport.Stream)) (remove func()) {
	remove = d.t.Handle(p, h)
	d.remove = append(d.remove, remove)
	return remove
}

// ServeHandOver lets a replica ask this server to hand over to it. The answer is empty, or says why
// it did not.
func (d *Directory) ServeHandOver(
	timeout time.Duration, handOver func(ctx context.Context, to cluster.NodeID) error,
) {
	d.Handle(handOverProtocol, func(s transport.Stream) {
		defer s.Close()
		ctx, cancel := context.WithTimeout(d.ctx, timeout)
		defer cancel()
		answer := transport.Frame{}
		if err := handOver(ctx, s.Peer().ID); err != nil {
			answer.Head = []byte(err.Error())
		}
		if s.Send(ctx, answer) == nil {
			_ = s.CloseWrite()
			_, _ = s.Recv(ctx) // until it has the answer
		}
	})
}

// AskHandOver asks a primary to hand over to this server. asked is false if it cannot be reached.
func (d *Directory) AskHandOver(ctx context.Context, p transport.Peer) (asked bool, err error) {
	s, err := d.t.Dial(ctx, p, handOverProtocol)
	if err != nil {
		return false, err
	}
	defer s.Close()
	f, err := s.Recv(ctx)
	if err != nil {
		return false, err
	}
	defer f.Release()
	if len(f.Head) > 0 {
		why := resp.Clean(f.Head[:min(len(f.Head), 1024)])
		return true, fmt.Errorf("%s does not hand over: %s", p.ID, why)
	}
	return true, nil
}

// ask opens a stream to a server and reads its card.
func (d *Directory) ask(ctx context.Context, p transport.Peer) (transport.Stream, card, error) {
	ctx, cancel := context.WithTimeout(ctx, AskTimeout)
	defer cancel()
	s, err := d.t.Dial(ctx, p, cardProtocol)
	if err != nil {
		return nil, card{}, err
	}
	f, err := s.Recv(ctx)
	if err != nil {
		s.Close()
		return nil, card{}, err
	}
	defer f.Release()
	c, err := parseCard(f.Head)
	if err != nil {
		s.Close()
		return nil, card{}, err
	}
	return s, c, nil
}

// Follow keeps a stream to each node of the view, but self, from now on.
func (d *Directory) Follow(c cluster.Coordinator, self cluster.NodeID) {
	d.running.Go(func() {
		for v := range c.Watch(d.ctx) {
			d.reconcile(self, v)
		}
	})
}

// reconcile starts a goroutine for each node that has none, and ends those of nodes that are gone
// or have moved.
func (d *Directory) reconcile(self cluster.NodeID, v cluster.View) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, e := range d.known {
		if now, ok := v.Nodes[id]; !ok || now.Addr != e.addr {
			e.cancel()
			delete(d.known, id)
		}
	}
	for id, info := range v.Nodes {
		if _, ok := d.known[id]; ok || id == self {
			continue
		}
		ctx, cancel := context.WithCancel(d.ctx)
		d.known[id] = entry{cancel: cancel, addr: info.Addr}
		d.running.Go(func() {
			defer cancel()
			d.hold(ctx, transport.Peer{ID: id, Addr: info.Addr})
		})
	}
}

// hold keeps a stream to one server until ctx ends.
func (d *Directory) hold(ctx context.Context, p transport.Peer) {
	wait := redialMin
	for ctx.Err() == nil {
		s, c, err := d.ask(ctx, p)
		if err == nil {
			wait = redialMin
			d.mark(ctx, p, c.Clients, true)
			_, _ = s.Recv(ctx) // nothing comes: it ends with the stream
			s.Close()
			d.mark(ctx, p, c.Clients, false)
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait/2 + rand.N(wait)):
		}
		wait = min(2*wait, redialMax)
	}
}

// mark records the state of a server, unless ctx has ended: another goroutine may hold the stream
// then.
func (d *Directory) mark(ctx context.Context, p transport.Peer, clients string, up bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e, ok := d.known[p.ID]
	if !ok || ctx.Err() != nil {
		return
	}
	e.clients, e.up = clients, up
	d.known[p.ID] = e
}

// Lookup returns the client address of another server ("" if it has never answered), and whether it
// answers now.
func (d *Directory) Lookup(id cluster.NodeID) (clients string, up bool) {
	if d == nil {
		return "", false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.known[id]
	return e.clients, e.up
}

// ByAddress finds a server by its address for clients.
func (d *Directory) ByAddress(clients string) (cluster.NodeID, bool) {
	if d == nil {
		return "", false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var found cluster.NodeID
	for id, e := range d.known {
		if e.clients == clients && (found == "" || e.up) { // the address may be reused
			found = id
		}
	}
	return found, found != ""
}

// Close ends all streams, and waits for their goroutines.
func (d *Directory) Close() {
	d.cancel()
	for _, remove := range d.remove {
		remove()
	}
	d.running.Wait()
}

// CheckVoters rejects voters whose ID or address is empty or too long.
func CheckVoters(voters []consensus.Peer) error {
	for _, v := range voters {
		if v.ID == "" || len(v.ID) > cluster.MaxNodeID ||
			v.Addr == "" || len(v.Addr) > cluster.MaxAddr {
			return errors.New("malformed voter")
		}
	}
	return nil
}
