package kvhost

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
)

// This file keeps a copy of a cluster from its original. A host always dials its Peers, and the
// hosts that have called it since its start. It dials no former address otherwise: see former.go.
//
// A worker or an empty host that joins a copy learns the original's addresses from the view and the
// log. So before a host first dials any other address, it asks its peers for their former ones. A
// peer also says who has called it, which clears the address of a host that has stayed in place.
// A host without Dir also asks each peer when they first meet. It may dial such an address only much
// later, when its peers are down.

// protoFormer is where a host answers with its addressBook.
const protoFormer transport.Protocol = "former"

const (
	// vetTimeout is how long the first dial of an address waits for silent peers.
	vetTimeout = 2 * time.Second
	// vetEvery is how often a host asks whether somebody has called from a former address.
	vetEvery = time.Second
	// maxAddresses bounds each set of addresses.
	maxAddresses = 2048
)

// addressBook is what a host tells others about addresses, as JSON.
type addressBook struct {
	Former  []string `json:",omitempty"`
	Callers []string `json:",omitempty"` // with its own address
}

// fence is the host's transport. It refuses to dial former addresses.
type fence struct {
	transport.Transport
	cfg     *settings
	changed chan struct{}       // holds a token while the former addresses are not on the disk
	reached chan transport.Peer // peers that a dial has just reached

	mu      sync.Mutex // never held across a wait
	former  map[string]bool
	callers map[string]bool
	cleared map[string]bool           // by the peers, or by their silence
	asked   map[string]time.Time      // when the peers were asked about an address
	met     map[string]transport.Peer // the peers that have answered or called, by address
}

// newFence wraps a transport. The result has the same optional interfaces, or neutral ones.
func newFence(t transport.Transport, cfg *settings, former []string) (*fence, transport.Transport) {
	f := &fence{Transport: t, cfg: cfg, changed: make(chan struct{}, 1),
		reached: make(chan transport.Peer, len(cfg.peers)),
		former:  map[string]bool{}, callers: map[string]bool{t.Addr(): true},
		cleared: map[string]bool{}, asked: map[string]time.Time{}, met: map[string]transport.Peer{}}
	for _, addr := range former {
		f.former[addr] = true
	}
	if r, ok := t.(cluster.DelayReporter); ok { // the voter goes by whether it has this one
		return f, struct {
			*fence
			cluster.DelayReporter
		}{f, r}
	}
	return f, f
}

// ClusterID implements transport.Clustered.
func (f *fence) ClusterID() string {
	if t, ok := f.Transport.(transport.Clustered); ok {
		return t.ClusterID()
	}
	return f.cfg.Cluster
}

// Stats implements transport.StatsProvider.
func (f *fence) Stats() transport.Stats {
	if t, ok := f.Transport.(transport.StatsProvider); ok {
		return t.Stats()
	}
	return transport.Stats{}
}

// CheckAddr implements transport.AddrChecker.
func (f *fence) CheckAddr(addr string) error {
	if t, ok := f.Transport.(transport.AddrChecker); ok {
		return t.CheckAddr(addr)
	}
	return nil
}

// Handle implements transport.Transport.
func (f *fence) Handle(p transport.Protocol, h func(transport.Stream)) (remove func()) {
	return f.Transport.Handle(p, func(s transport.Stream) {
		f.noteCaller(s.Peer())
		h(s)
	})
}

func (f *fence) noteCaller(from transport.Peer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := indexOf(f.cfg.peers, string(from.ID)); i >= 0 {
		f.met[f.cfg.peers[i].Addr] = transport.Peer{ID: from.ID, Addr: f.cfg.peers[i].Addr}
	}
	if f.former[from.Addr] || len(f.callers) < maxAddresses {
		f.callers[from.Addr] = true
		f.dropFormerLocked(from.Addr)
	}
}

func (f *fence) dropFormerLocked(addr string) {
	if f.former[addr] {
		delete(f.former, addr)
		f.noteChange()
	}
}

func (f *fence) noteChange() {
	select {
	case f.changed <- struct{}{}:
	default:
	}
}

// Dial implements transport.Transport.
func (f *fence) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	listed := f.cfg.listsAddr(to.Addr)
	if !listed && to.Addr != "" {
		if err := f.vet(ctx, to.Addr); err != nil {
			return nil, fmt.Errorf("dial %q at %s: %w", to.ID, to.Addr, err)
		}
	}
	s, err := f.Transport.Dial(ctx, to, p)
	if err == nil && listed && to.Addr != f.Addr() {
		f.noteReached(transport.Peer{ID: s.Peer().ID, Addr: to.Addr})
	}
	return s, err
}

func (f *fence) noteReached(p transport.Peer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.met[p.Addr] = p
	select {
	case f.reached <- p:
	default:
	}
}

// askEarly asks each peer once for its former addresses when a dial reaches it, until ctx ends.
func (f *fence) askEarly(ctx context.Context) {
	for answered := map[string]bool{}; len(answered) < len(f.cfg.peers); {
		select {
		case p := <-f.reached:
			if answered[p.Addr] {
				continue
			}
			asking, cancel := context.WithTimeout(ctx, f.timeout())
			book, err := survey.Ask(asking, f.Transport, p, protoFormer, survey.Decode[addressBook])
			cancel()
			if err == nil || errors.Is(err, transport.ErrNoHandler) {
				f.learn(book.Former)
				answered[p.Addr] = true
			}
		case <-ctx.Done():
			return
		}
	}
}

func (f *fence) timeout() time.Duration {
	return sched.Stretch(vetTimeout, cluster.DelaysOf(f.Transport).Max())
}

var errFormer = fmt.Errorf("%w: that address is from before all Peers were changed, and no host "+
	"has called from it since, so it may be that of the cluster of which this is a copy",
	transport.ErrUnreachable)

// vet returns nil if the host may dial an address that Peers lacks.
func (f *fence) vet(ctx context.Context, addr string) error {
	peers, until := f.whomToAsk(addr)
	if len(peers) > 0 {
		f.askPeers(ctx, peers, addr, until)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.callers[addr] || f.cleared[addr]:
	case f.former[addr]:
		return errFormer
	case len(peers) > 0 && ctx.Err() != nil:
		return ctx.Err()
	case len(peers) > 0: // no peer knows anything against it
		f.clearLocked(addr)
	}
	return nil
}

func (f *fence) clearLocked(addr string) {
	if len(f.cleared) >= maxAddresses {
		clear(f.cleared)
	}
	f.cleared[addr] = true
	delete(f.asked, addr)
}

// whomToAsk returns the peers to ask about an address now, and until when. Peers that the host has
// not met cannot have told it the address.
func (f *fence) whomToAsk(addr string) (peers []transport.Peer, until time.Time) {
	timeout := f.timeout()
	f.mu.Lock()
	defer f.mu.Unlock()
	asked, before := f.asked[addr]
	switch {
	case f.callers[addr] || f.cleared[addr] || len(f.met) == 0,
		f.former[addr] && time.Since(asked) < vetEvery:
		return nil, until
	case f.former[addr]:
		asked, timeout = time.Now(), vetEvery/2
	case !before: // later dials share its time-out, because each may give up sooner
		asked = time.Now()
	}
	f.asked[addr] = asked
	return slices.Collect(maps.Values(f.met)), asked.Add(timeout)
}

// askPeers notes the answers of peers, until one of them settles whether to dial an address.
func (f *fence) askPeers(ctx context.Context, peers []transport.Peer, addr string, until time.Time) {
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	_ = inParallel(peers, func(p transport.Peer) error {
		book, err := survey.Ask(ctx, f.Transport, p, protoFormer, survey.Decode[addressBook])
		f.learn(book.Former)
		if slices.Contains(book.Callers, addr) {
			f.clear(addr)
			cancel()
		}
		return err
	})
}

// clear lets the host dial an address from which a peer was called.
func (f *fence) clear(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.clearLocked(addr)
	f.dropFormerLocked(addr)
}

// learn takes over the former addresses of a peer.
func (f *fence) learn(former []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, old := range former {
		if !f.former[old] && !f.callers[old] && !f.cleared[old] && !f.cfg.listsAddr(old) &&
			len(f.former) < maxAddresses && len(old) <= cluster.MaxAddr &&
			len(strings.Fields(old)) == 1 {
			f.former[old] = true
			f.noteChange()
		}
	}
}

func (f *fence) book() addressBook {
	f.mu.Lock()
	defer f.mu.Unlock()
	return addressBook{slices.Sorted(maps.Keys(f.former)), slices.Sorted(maps.Keys(f.callers))}
}

// serve answers the questions of other hosts, until remove is called.
func (f *fence) serve() (remove func()) {
	return survey.Serve(f, protoFormer, func() []byte { return survey.Encode(f.book()) })
}

// keep stores the former addresses whenever they change, until ctx ends.
func (f *fence) keep(ctx context.Context) {
	for told := false; ; {
		select {
		case <-f.changed:
		case <-ctx.Done():
			return
		}
		err := f.cfg.noteFormer(f.book().Former)
		if err != nil && !told {
			f.cfg.Logger.Warn("cannot note the former addresses", "error", err)
		}
		if told = err != nil; told && sleep(ctx, time.Second) {
			f.noteChange()
		}
	}
}
