//go:build heavy

package kvhost

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/transport"
)

// worker opens a worker. Its dials take a moment, so its first call comes before its first view.
func (c *hosts) worker() (w *Host, dials *dialCounter) {
	c.Helper()
	o := c.options("")
	w, err := c.try(c.Context(), Options{Cluster: o.Cluster, Peers: o.Peers, Node: o.Node},
		func(t transport.Transport) transport.Transport {
			dials = &dialCounter{Transport: t}
			return dials
		})
	must(c.T, err)
	c.Cleanup(func() { must(c.T, w.Close()) })
	return w, dials
}

type dialCounter struct {
	transport.Transport
	voters atomic.Int32
}

func (d *dialCounter) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	if p == "coordinate" {
		d.voters.Add(1)
	}
	sleep(ctx, time.Millisecond)
	return d.Transport.Dial(ctx, to, p)
}

func callEverything(t *testing.T, when string, w *Host) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for name, call := range everyCall {
		if err := call(ctx, w); err != nil {
			t.Errorf("%s, %s: %v", when, name, err)
		}
	}
}

func TestWorkerAnswersItsFirstCall(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Copies = 1 } // the worker's options do not say so
		c.start("a", "b", "c")
		must(c.T, seed(c.Context(), c.up["a"].Node()))
		for name, call := range everyCall {
			w, _ := c.worker()
			if err := call(c.within(time.Minute), w); err != nil {
				c.Errorf("%s: %v", name, err)
			}
			must(c.T, w.Close())
		}
		w, _ := c.worker()
		fails(c.T, w.Node().Join(c.Context(), "orders"), kv.ErrInvalid, "a worker holds no data")
		must(c.T, w.Pause(c.Context()))
	})
}

func TestWorkerOutlastsFailoverAndSplit(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.SplitFloor = 1 }
		w, _ := c.worker()
		fails(c.T, w.Ready(c.within(time.Second)), kv.ErrNoQuorum, "a:1", "b:1", "c:1")
		c.start("a", "b", "c")
		must(c.T, seed(c.Context(), w.Node()))
		from, err := w.Node().Position(c.Context())
		must(c.T, err)
		stop := c.load(w.Node())

		primary, _, _ := c.roles()
		c.kill(primary)
		// A write waits for the new primary. A backup does not.
		must(c.T, w.Node().Set(c.Context(), []byte("first"), nil))
		callEverything(c.T, "after a failover", w)
		c.start(primary)
		must(c.T, w.SetSpread(c.Context(), true))
		c.until("a split", func() bool { return len(w.Node().View().Groups) > 1 })
		c.settle("a")
		must(c.T, w.Pause(c.Context())) // or the calls' own writes may cause another split
		time.Sleep(3 * time.Second)
		callEverything(c.T, "after a split", w)
		must(c.T, w.Node().Set(c.Context(), []byte("last"), nil))
		for e, err := range w.Node().Watch(c.within(time.Minute), []byte("last"), from) {
			must(c.T, expect(string(e.Key), "last", err))
			break
		}
		stop()
	})
}

func TestWorkerOutlastsItsPeers(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Peers, o.Advertise = o.Peers[:1], o.ID+":1" }
		c.start("a")
		w, _ := c.worker()
		must(c.T, seed(c.Context(), w.Node()))
		stop := c.load(w.Node())
		defer stop()
		c.start("d")
		must(c.T, w.Drain(c.within(time.Minute), "a"))
		late, _ := c.worker() // its peer runs, and has no vote
		must(c.T, late.Ready(c.within(10*time.Second)))
		c.kill("a")
		must(c.T, w.Node().Set(c.Context(), []byte("first"), nil))
		callEverything(c.T, "after the data and the vote have moved", w)
		time.Sleep(time.Second)
		must(c.T, errors.Join(w.Ready(c.within(time.Second)), late.Ready(c.within(time.Second))))
	})
}

func TestWorkersLeaveNothingBehind(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.start("a", "b", "c")
		c.count("a", 1)
		c.settle("a")
		a := c.up["a"]
		view, workers := a.Node().View(), testkit.BySize(12, 12, 300)
		entries := func(during func()) uint64 { // of Raft's log; the leases need some
			before, end := a.coord.Status().Last, time.Now().Add(7*time.Second)
			written := make(chan error, 1)
			go func() { // leases need entries only while the group takes writes
				var err error
				for ; err == nil && time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
					err = a.Node().Set(c.Context(), []byte("awake"), nil)
				}
				written <- err
			}()
			during()
			must(c.T, <-written)
			return a.coord.Status().Last - before
		}
		// Each kind of request leaves an idle goroutine on the hosts' own streams.
		idle := entries(func() { c.finds("a", allIsWell) })
		goroutines := runtime.NumGoroutine()
		busy := entries(func() {
			_ = inParallel(make([]int, workers), func(int) error { c.passBy(); return nil })
			c.finds("a", allIsWell)
		})
		if v := a.Node().View(); v.Version != view.Version || busy > idle+1 {
			c.Errorf("%d entries in Raft's log, %d without workers; the view was\n%v\nand is\n%v",
				busy, idle, view, v)
		}
		c.count("a", int64(workers)+2)
		c.until("the goroutines end", func() bool { return runtime.NumGoroutine() <= goroutines })
	})
}

// passBy runs a worker for a few seconds. Some are killed within a transaction and a watch.
func (c *hosts) passBy() {
	w, dials := c.worker()
	sum, err := w.Node().Add(c.Context(), []byte("n"), 1)
	if err != nil {
		c.Error(err)
	}
	for range w.Node().Watch(c.within(2*time.Second), []byte("quiet"), kv.Now) {
	}
	if sum%2 == 0 {
		_ = w.Node().Transact(c.within(time.Second), func(tx *kv.Tx) error {
			_, _ = tx.Get([]byte("n"))
			c.net.Isolate(cluster.NodeID(w.cfg.ID)) // the hosts get no farewell
			return nil
		})
	}
	// A heartbeat or a command would need a second stream.
	if err := w.Close(); err != nil || dials.voters.Load() != 1 && sum%2 != 0 {
		c.Errorf("%d streams to voters; %v", dials.voters.Load(), err)
	}
}

func TestKilledHostWithoutDirIsForgotten(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Peers = o.Peers[:1] }
		c.start("a")
		o := c.options("web")
		o.Dir, o.Advertise = "", "web:1"
		must(c.T, c.open(o).Ready(c.within(time.Minute)))
		listed := func() bool { return c.up["a"].Node().View().Nodes["web"].ID != "" }
		c.settle("a")
		version := c.up["web"].Node().View().Version
		time.Sleep(3 * time.Second)
		must(c.T, expect(c.up["a"].Node().View().Version, version, nil))
		c.net.Isolate("web")
		c.until("it is forgotten", func() bool { return !listed() })
		c.net.Heal()
		c.until("it is back", listed)
		c.count("web", 1)
		c.kill("web")
		time.Sleep(3 * time.Second)
		must(c.T, expect(listed(), false, nil))
		c.finds("a", "Healthy:true")
	})
}

func TestRestoreRefusesRunningWorkers(t *testing.T) {
	withHosts(t, func(c *hosts) {
		c.adjust = func(o *Options) { o.Peers, o.Node.Patience = o.Peers[:1], time.Second }
		c.start("a")
		w, _ := c.worker()
		o := c.options("web")
		o.Dir, o.Advertise = "", "web:1"
		web := c.open(o)
		must(c.T, seed(c.Context(), w.Node()))
		must(c.T, web.Ready(c.within(time.Minute)))
		backup, stop := c.backUp("a"), make(chan error, 1)
		c.loseDisk("a")
		go func() { // these meet the restored host before the worker has heard of it
			for ctx := c.within(3 * time.Second); sleep(ctx, time.Millisecond); {
				_, _ = w.Node().Add(ctx, []byte("n"), 1)
			}
			stop <- nil
		}()
		must(c.T, Restore(c.Context(), c.options("a"), backup()...))
		c.start("a")
		<-stop
		refused := func(err error) { fails(c.T, err, consensus.ErrOtherCluster, "open it again") }
		for _, h := range []*Host{w, web} {
			_, err := h.Node().Add(c.Context(), []byte("n"), 1)
			refused(err)
			refused(reads()(c.Context(), h))
			for _, err := range h.Node().Watch(c.within(time.Minute), nil, kv.Now) {
				refused(err)
			}
			refused(h.Ready(c.Context()))
			must(c.T, expect(probe(h, "/readyz"), http.StatusServiceUnavailable, nil))
		}
		c.count("a", 1)
		fresh, _ := c.worker()
		must(c.T, reads()(c.Context(), fresh))
	})
}

func TestWorkersOverTCP(t *testing.T) {
	testkit.Slow(t)
	ca := testkit.NewAuthority(t, "ca", nil)
	issue := func(name string, id cluster.NodeID) transport.TLSFiles {
		cert, key := ca.Issue(t, func(c *x509.Certificate) {
			c.URIs = []*url.URL{transport.NodeURI(name, id)}
		})
		file := func(b []byte) string {
			path := filepath.Join(t.TempDir(), "pem")
			must(t, os.WriteFile(path, b, 0o600))
			return path
		}
		return transport.TLSFiles{CertFile: file(testkit.PEM(cert)),
			KeyFile: file(testkit.KeyPEM(t, key)), CAFile: file(testkit.PEM(ca.Cert))}
	}
	name, err := os.Hostname() // the peer has the name of the workers' machine
	must(t, err)
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprint("TLS=", secure), func(t *testing.T) {
			o := Options{Cluster: "orders", Peers: []string{name + "=" + testport.Addr(t)}}
			peer := o
			if peer.Dir = t.TempDir(); secure {
				o.TLSFiles = issue("billing", "jobs")
				_, err := Open(t.Context(), o)
				fails(t, err, transport.ErrWrongCluster)
				peer.TLSFiles = issue("orders", cluster.NodeID(name))
				o.TLSFiles = issue("orders", "jobs")
			}
			for _, o := range []Options{peer, o, o} {
				h, err := Open(t.Context(), o)
				must(t, err)
				defer func() { must(t, h.Close()) }()
				if o.Dir == "" {
					must(t, expect(h.transport.Addr(), "", seed(t.Context(), h.Node())))
					callEverything(t, "over TCP", h)
					must(t, expect(len(h.Node().View().Nodes), 1, nil))
				}
			}
		})
	}
}
