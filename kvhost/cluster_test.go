//go:build heavy

package kvhost

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// hosts is a cluster with real disks and Raft, on a network in virtual time.
type hosts struct {
	*testing.T
	net *transport.Network
	dir string
	up  map[string]*Host
	// adjust changes the options of all hosts.
	adjust func(*Options)
}

func withHosts(t *testing.T, f func(*hosts)) {
	synctest.Test(t, func(t *testing.T) {
		f(&hosts{t, transport.NewNetwork(), t.TempDir(), map[string]*Host{}, func(*Options) {}})
	})
}

func (c *hosts) options(id string) Options {
	o := Options{Cluster: "orders", ID: id, Dir: filepath.Join(c.dir, id),
		Peers: []string{"a=a:1", "b=b:1", "c=c:1"}}
	private.Of(&o.Node).Disk.Small = true
	c.adjust(&o)
	return o
}

// wrapper changes the transport of a host.
type wrapper func(transport.Transport) transport.Transport

// try opens a host on the network. Its transport closes with it.
func (c *hosts) try(ctx context.Context, o Options, wrappers ...wrapper) (*Host, error) {
	cfg, err := newConfig(o)
	if err != nil {
		return nil, err
	}
	end, err := c.net.Listen(transport.MemoryOptions{
		NodeID: cluster.NodeID(cfg.ID), ClusterID: cfg.Cluster, Addr: cfg.Advertise,
	})
	if err != nil {
		return nil, err
	}
	o.ID, o.Transport = cfg.ID, end
	for _, wrap := range wrappers {
		o.Transport = wrap(o.Transport)
	}
	h, err := Open(ctx, o)
	if err != nil {
		return nil, errors.Join(err, end.Close())
	}
	h.ownsTransport = true
	return h, nil
}

func (c *hosts) open(o Options, wrappers ...wrapper) *Host {
	c.Helper()
	h, err := c.try(c.Context(), o, wrappers...)
	must(c.T, err)
	c.Cleanup(func() { must(c.T, h.Close()) })
	c.up[o.ID] = h
	return h
}

// start opens hosts, and waits until all of them are ready.
func (c *hosts) start(ids ...string) {
	c.Helper()
	for _, id := range ids {
		c.open(c.options(id))
	}
	for _, id := range ids {
		must(c.T, c.up[id].Ready(c.within(time.Minute)))
		if c.up[id].Node().View().Level == 0 {
			c.Fatalf("%s is ready at feature level 0", id)
		}
	}
}

func (c *hosts) kill(ids ...string) {
	c.Helper()
	for _, id := range ids {
		c.net.Kill(cluster.NodeID(id))
	}
	for _, id := range ids {
		must(c.T, c.up[id].Close())
	}
}

func (c *hosts) loseDisk(ids ...string) {
	c.Helper()
	c.kill(ids...)
	for _, id := range ids {
		must(c.T, os.RemoveAll(c.options(id).Dir))
	}
}

func (c *hosts) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(c.Context(), d)
	c.Cleanup(cancel)
	return ctx
}

// count adds one through a host, and checks the sum.
func (c *hosts) count(id string, want int64) {
	c.Helper()
	got, err := c.up[id].Node().Add(c.within(10*time.Second), []byte("n"), 1)
	if err != nil || got != want {
		c.Fatalf("through %s: %d, %v; want %d", id, got, err, want)
	}
}

// roles returns the primary and the two others.
func (c *hosts) roles() (primary, second, third string) {
	c.Helper()
	ids := []string{"a", "b", "c"}
	for i, id := range ids {
		if c.up[id].Node().Status().CanWrite {
			return id, ids[(i+1)%3], ids[(i+2)%3]
		}
	}
	c.Fatal("no primary")
	return
}

func (c *hosts) status(id string) kv.Status { return c.up[id].Node().Status() }

var must = testkit.Must

// fails checks that err matches want, and that its text has all the words.
func fails(t *testing.T, err, want error, words ...string) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
	t.Log(err)
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("%q is missing in: %v", word, err)
		}
	}
}
