//go:build heavy

package kvhost

import (
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

func (c *hosts) end(id, clusterID, addr string) transport.Transport {
	end, err := c.net.Listen(
		transport.MemoryOptions{NodeID: cluster.NodeID(id), ClusterID: clusterID, Addr: addr})
	must(c.T, err)
	c.Cleanup(func() { must(c.T, end.Close()) })
	return end
}

func TestTransportMustFitTheOptions(t *testing.T) {
	withHosts(t, func(c *hosts) {
		fitting := c.end("a", "orders", "a:1")
		for words, change := range map[string]func(*Options){
			`answers as "b"`:     func(o *Options) { o.Transport = c.end("b", "orders", "b:1") },
			`belongs to "other"`: func(o *Options) { o.Transport = c.end("a", "other", "a:2") },
			`is at "a:3"`:        func(o *Options) { o.Transport = c.end("a", "orders", "a:3") },
			"Options.Listen":     func(o *Options) { o.Listen = ":1" },
			"Options.Secret":     func(o *Options) { o.Secret = "plaintext" },
			"Options.TLSFiles":   func(o *Options) { o.TLSFiles.CertFile = "cert.pem" },
		} {
			o := c.options("a")
			o.Transport = fitting
			change(&o)
			_, err := Open(c.Context(), o)
			fails(c.T, err, kv.ErrInvalid, words)
		}
	})
}

func TestHostLeavesItsTransportOpenAndUnused(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		end := c.end("a", "orders", "a:1")
		c.open(c.options("b"))
		c.open(c.options("c"))
		for round := range int64(2) {
			o := c.options("a")
			o.ID, o.Transport = "", end
			h, err := Open(c.Context(), o)
			must(c.T, err)
			c.up["a"] = h
			must(c.T, h.Ready(c.within(time.Minute)))
			c.count("a", round+1)
			time.Sleep(5 * time.Second) // the hosts ask each other for reports

			var closers sync.WaitGroup // the second must not make virtual time stand still
			for range 2 {
				closers.Go(func() { must(c.T, h.Close()) })
			}
			closers.Wait()
			if len(h.contacts) > 0 {
				c.Errorf("the host still has streams to %v", h.contacts)
			}
			_, err = c.up["b"].transport.Dial(c.Context(), transport.Peer{Addr: "a:1"}, protoReport)
			if !errors.Is(err, transport.ErrNoHandler) {
				c.Errorf("a dial to the closed host: %v", err)
			}
		}
	})
}

func TestRestoreTakesTheOptionsOfAHostWithATransport(t *testing.T) {
	withHosts(t, func(c *hosts) {
		end := c.end("b", "orders", "mem://b")
		must(c.T, Restore(c.Context(), Options{Cluster: "orders", Dir: filepath.Join(c.dir, "b"),
			Peers: []string{"a=mem://a", "b=mem://b"}, Transport: end}))
		if _, err := end.Dial(c.Context(), transport.Peer{Addr: "mem://b"}, "none"); !errors.Is(
			err, transport.ErrNoHandler) {
			c.Errorf("after Restore, a dial to the transport: %v", err)
		}
	})
}
