//go:build heavy

package opsim

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/transport"
)

// network gives out addresses, and transports at them.
type network struct {
	addr   func(name string) string
	listen func(id, addr string) (transport.Transport, error) // a worker has no address
	// idle gives hosts time to do harm. In real time, the steps of a test take long enough.
	idle func()
}

func inMemory(net *transport.Network) network {
	return network{
		addr: func(name string) string { return name + ":1" },
		idle: func() { time.Sleep(2 * time.Second) },
		listen: func(id, addr string) (transport.Transport, error) {
			return net.Listen(transport.MemoryOptions{NodeID: cluster.NodeID(id),
				ClusterID: "orders", Addr: addr})
		},
	}
}

// overTCP gives a copy certificates that its original accepts.
func overTCP(t *testing.T, secure bool) network {
	ca := testkit.NewAuthority(t, "ca", nil)
	file := func(b []byte) string {
		path := filepath.Join(t.TempDir(), "pem")
		must(t, os.WriteFile(path, b, 0o600))
		return path
	}
	return network{
		addr: func(string) string { return testport.Addr(t) },
		idle: func() {},
		listen: func(id, addr string) (transport.Transport, error) {
			o := transport.TCPOptions{NodeID: cluster.NodeID(id), ClusterID: "orders", Advertise: addr}
			if secure {
				cert, key := ca.Issue(t, func(c *x509.Certificate) {
					c.URIs = []*url.URL{transport.NodeURI(o.ClusterID, o.NodeID)}
				})
				o.TLSFiles = transport.TLSFiles{CertFile: file(testkit.PEM(cert)),
					KeyFile: file(testkit.KeyPEM(t, key)), CAFile: file(testkit.PEM(ca.Cert))}
			}
			if addr == "" {
				return transport.NewTCPClient(o)
			}
			return transport.ListenTCP(addr, o)
		},
	}
}

var must = testkit.Must

// place is a set of machines with addresses and directories of their own. Hosts a, b and c are its
// peers, d is a spare, and w is a worker.
type place struct {
	t       *testing.T
	net     network
	name    string
	root    string
	peers   string
	addrs   map[string]string
	shuns   map[string]bool // the test fails if a host dials one of these addresses
	cutOff  atomic.Bool     // all dials of its hosts fail
	running map[string]*kvhost.Host
	ends    map[string]transport.Transport
}

func newPlace(t *testing.T, net network, name string) *place {
	p := &place{t: t, net: net, name: name, root: t.TempDir(), peers: "abc",
		addrs: map[string]string{}, shuns: map[string]bool{},
		running: map[string]*kvhost.Host{}, ends: map[string]transport.Transport{}}
	for id := range strings.SplitSeq("abcde", "") {
		p.addrs[id] = net.addr(name + "-" + id)
	}
	t.Cleanup(func() { p.stop("abcdew") })
	return p
}

// copyOf gives hosts the directories that they have at another place, whose addresses it shuns.
func (p *place) copyOf(original *place, ids string) {
	for id := range strings.SplitSeq(ids, "") {
		must(p.t, dircopy.Copy(filepath.Join(original.root, id), filepath.Join(p.root, id)))
	}
	for _, addr := range original.addrs {
		p.shuns[addr] = true
	}
}

// watched is a transport that must not dial some addresses.
type watched struct {
	transport.Transport
	at *place
	id string
}

func (w watched) NodeID() cluster.NodeID { return cluster.NodeID(w.id) }

func (w watched) Delays() cluster.Delays { return cluster.DelaysOf(w.Transport) }

func (w watched) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	if w.at.cutOff.Load() {
		return nil, transport.ErrUnreachable
	}
	if t := w.at.t; w.at.shuns[to.Addr] && !t.Failed() {
		t.Errorf("the copy's host %s dials the original's %s for %q", w.id, to.ID, p)
	}
	return w.Transport.Dial(ctx, to, p)
}

// open starts hosts at once, and returns the errors of those that refuse.
func (p *place) open(ids string) error {
	list := strings.Split(ids, "")
	hosts, errs := make([]*kvhost.Host, len(list)), make([]error, len(list))
	var opening sync.WaitGroup
	for i, id := range list {
		o := kvhost.Options{Cluster: "orders", ID: id, Advertise: p.addrs[id]}
		if id != "w" {
			o.Dir = filepath.Join(p.root, id)
		}
		for peer := range strings.SplitSeq(p.peers, "") {
			o.Peers = append(o.Peers, peer+"="+p.addrs[peer])
		}
		private.Of(&o.Node).Disk.Small = true
		end, err := p.net.listen(id, o.Advertise)
		must(p.t, err)
		p.ends[id], o.Transport = end, watched{end, p, id}
		opening.Go(func() { hosts[i], errs[i] = kvhost.Open(p.t.Context(), o) })
	}
	opening.Wait()
	for i, id := range list {
		if errs[i] == nil {
			p.running[id] = hosts[i]
		}
	}
	return errors.Join(errs...)
}

// start starts hosts, and waits until they are ready.
func (p *place) start(ids string) {
	p.t.Helper()
	must(p.t, p.open(ids))
	p.ready(ids)
}

func (p *place) ready(ids string) {
	p.t.Helper()
	for id := range strings.SplitSeq(ids, "") {
		must(p.t, p.running[id].Ready(p.within(2*time.Minute)))
	}
}

func (p *place) stop(ids string) {
	var closing sync.WaitGroup
	for id := range strings.SplitSeq(ids, "") {
		h, end := p.running[id], p.ends[id]
		delete(p.running, id)
		delete(p.ends, id)
		closing.Go(func() {
			if h != nil {
				if err := h.Close(); err != nil {
					p.t.Errorf("close %s: %v", id, err)
				}
			}
			if end != nil {
				_ = end.Close()
			}
		})
	}
	closing.Wait()
}

func (p *place) restartInTurn(ids string) {
	p.t.Helper()
	for id := range strings.SplitSeq(ids, "") {
		p.stop(id)
		p.net.idle() // another process could take its place now
		p.start(id)
	}
}

func (p *place) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(p.t.Context(), d)
	p.t.Cleanup(cancel)
	return ctx
}

// await fails the test unless check returns nil within a minute.
func (p *place) await(check func() error) {
	p.t.Helper()
	poll := time.NewTicker(200 * time.Millisecond)
	defer poll.Stop()
	for began := time.Now(); ; <-poll.C {
		if err := check(); err == nil {
			return
		} else if time.Since(began) > time.Minute {
			p.t.Fatalf("%s: %v", p.name, err)
		}
	}
}

var ownerKey = []byte("owner")

// sign writes the name of the place, through one host.
func (p *place) sign(id string, limit time.Duration) error {
	return p.running[id].Node().Set(p.within(limit), ownerKey, []byte(p.name))
}

// signedBy fails unless each running host reads a name.
func (p *place) signedBy(name string) {
	p.t.Helper()
	for id, h := range p.running {
		var got []byte
		p.await(func() (err error) {
			got, err = h.Node().Get(p.t.Context(), ownerKey, kv.Linearizable())
			return err
		})
		if string(got) != name {
			p.t.Fatalf("%s of %s: got %q, want %q", id, p.name, got, name)
		}
	}
}

// votesAtHome fails unless the voters are the peers, at their addresses of this place.
func (p *place) votesAtHome() {
	p.t.Helper()
	p.await(func() error {
		voters, err := p.running[p.peers[:1]].Coordinator().Voters(p.within(5 * time.Second))
		home := len(voters) == len(p.peers)
		for _, v := range voters {
			home = home && v == consensus.Peer{ID: v.ID, Addr: p.addrs[v.ID]}
		}
		if err == nil && !home {
			err = fmt.Errorf("got the voters %v, want them at %v", voters, p.addrs)
		}
		return err
	})
}
