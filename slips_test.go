//go:build heavy

package kv_test

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/transport"
)

// slipHost is the program of one of three hosts, with everything that somebody may write wrongly.
type slipHost struct {
	addr     string
	tcp      transport.TCPOptions
	voter    consensus.Options
	node     kv.Options
	group    string
	lines    *slipLines
	finished []func() error
}

// run is the program. It writes its error to the same place as its log.
func (h *slipHost) run(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			fmt.Fprintln(h.lines, strings.ReplaceAll(err.Error(), "\n", "; "))
		}
	}()
	log := hclog.New(&hclog.LoggerOptions{Output: h.lines, Level: hclog.Warn})
	h.tcp.Logger, h.voter.Logger, h.node.Logger = log, log, log
	t, err := transport.ListenTCP(h.addr, h.tcp)
	if err != nil {
		return err
	}
	h.finished = append(h.finished, t.Close)
	h.voter.Transport, h.node.Transport = t, t
	c, err := consensus.Open(ctx, h.voter)
	if err != nil {
		return err
	}
	h.finished = append(h.finished, c.Close)
	h.node.Coordinator = c
	n, err := kv.Open(ctx, h.node)
	if err != nil {
		return err
	}
	h.finished = append(h.finished, n.Close)
	return n.Join(ctx, h.group)
}

func (h *slipHost) end() {
	for i := len(h.finished) - 1; i >= 0; i-- {
		_ = h.finished[i]()
	}
}

// slipLines collects what an operator sees of a host.
type slipLines struct {
	mu   sync.Mutex
	text string
	more chan struct{}
}

func (l *slipLines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text += string(p)
	select {
	case l.more <- struct{}{}:
	default:
	}
	return len(p), nil
}

// has reports whether one line contains all the texts.
func (l *slipLines) has(want []string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.text) {
		all := true
		for _, w := range want {
			all = all && strings.Contains(line, w)
		}
		if all {
			return true
		}
	}
	return false
}

// slipHosts returns three hosts that would form one cluster.
func slipHosts(t *testing.T, secure bool) []*slipHost {
	var peers []consensus.Peer
	for i := range 3 {
		peers = append(peers, consensus.Peer{ID: fmt.Sprint("n", i+1), Addr: testport.Addr(t)})
	}
	var hosts []*slipHost
	dir := t.TempDir()
	for _, p := range peers {
		hosts = append(hosts, &slipHost{
			addr: p.Addr, group: "orders", lines: &slipLines{more: make(chan struct{}, 1)},
			tcp:   transport.TCPOptions{NodeID: cluster.NodeID(p.ID), ClusterID: "orders"},
			voter: consensus.Options{ID: p.ID, Dir: filepath.Join(dir, p.ID), Peers: slices.Clone(peers)},
			node:  kv.Options{ID: p.ID},
		})
	}
	if secure {
		certify(t, dir, hosts...)
	}
	return hosts
}

// certify gives hosts certificates of an authority of their own.
func certify(t *testing.T, dir string, hosts ...*slipHost) {
	write := func(name string, content []byte) string {
		must(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
		return filepath.Join(dir, name)
	}
	ca := testkit.NewAuthority(t, "example authority", nil)
	for _, h := range hosts {
		cert, key := ca.Issue(t, func(c *x509.Certificate) {
			c.URIs = []*url.URL{transport.NodeURI(h.tcp.ClusterID, h.tcp.NodeID)}
		})
		id := string(h.tcp.NodeID)
		h.tcp.TLSFiles = transport.TLSFiles{CAFile: write("ca.pem", testkit.PEM(ca.Cert)),
			CertFile: write(id+".pem", testkit.PEM(cert)),
			KeyFile:  write(id+".key", testkit.KeyPEM(t, key))}
	}
}

// Three hosts start, and one setting of the third is wrong. The output of that host names the node
// that is concerned, the setting, and how to correct it. An operator needs no debugger.
func TestSlipsAreNamed(t *testing.T) {
	testkit.Slow(t)
	// The cases mostly wait for elections. But on a busy machine each starved host polls its
	// sockets, and under the race detector 27 of them would keep each other starved.
	var cases errgroup.Group
	cases.SetLimit(testkit.BySize(5, 2, 2))
	defer func() { _ = cases.Wait() }()
	for name, c := range map[string]struct {
		slip func(t *testing.T, h *slipHost)
		want []string
		ends bool // the program ends, and is not left waiting
	}{
		"cluster's name": {func(_ *testing.T, h *slipHost) { h.tcp.ClusterID = "ordres" },
			[]string{`"n1"`, `"ordres"`, `"orders"`, "ClusterID"}, true},
		"ID of the coordinator": {func(_ *testing.T, h *slipHost) { h.voter.ID = "n03" }, []string{`Options.ID is "n03"`, `"n3"`}, true},
		"ID of the node":        {func(_ *testing.T, h *slipHost) { h.node.ID = "N3" }, []string{`Options.ID is "N3"`, `"n3"`}, true},
		"ID in Peers":           {func(_ *testing.T, h *slipHost) { h.voter.Peers[0].ID = "n7" }, []string{`n7`, `n1`, "correct its ID"}, false},
		"own ID in Peers":       {func(_ *testing.T, h *slipHost) { h.voter.Peers[2].ID = "n3 " }, []string{`Peers lists "n3 ", not "n3"`}, true},
		"address in Peers": {func(_ *testing.T, h *slipHost) { h.voter.Peers[0].Addr = "http://" + h.voter.Peers[0].Addr },
			[]string{`"n1"`, "Peers", "is a URL: write 127.0.0.1:"}, true},
		"nobody at an address": {func(t *testing.T, h *slipHost) {
			h.voter.Peers[0].Addr = testport.Addr(t)
		}, []string{"n1", "127.0.0.1:", "correct its address in Peers"}, false},
		"certificate":  {func(t *testing.T, h *slipHost) { certify(t, t.TempDir(), h) }, []string{"n1", "certificate", "CAFile"}, false},
		"group's name": {func(_ *testing.T, h *slipHost) { h.group = "order" }, []string{`"order"`, `"orders"`, "correct the name"}, true},
	} {
		test := func(t *testing.T) {
			hosts := slipHosts(t, name == "certificate")
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			joined := make(chan error, 2)
			for _, h := range hosts[:2] {
				defer h.end()
				go func() { joined <- h.run(ctx) }()
			}
			must(t, errors.Join(<-joined, <-joined))
			third := hosts[2]
			c.slip(t, third)
			began := time.Now()
			ran := make(chan error, 1)
			go func() { ran <- third.run(ctx) }()
			defer third.end()
			for !third.lines.has(c.want) {
				select {
				case <-third.lines.more:
				case <-ctx.Done():
					t.Fatalf("no line has all of %q:\n%s", c.want, third.lines.text)
				}
			}
			t.Logf("after %v", time.Since(began))
			if c.ends {
				if err := <-ran; err == nil || ctx.Err() != nil {
					t.Errorf("the program ended with %v", err)
				}
				return
			}
			cancel()
			<-ran
		}
		cases.Go(func() error { t.Run(name, test); return nil })
	}
}

// All hosts have the same blank in the cluster's name. None of them founds a cluster under that
// name.
func TestNoClusterIsFoundedUnderASlip(t *testing.T) {
	testkit.RealTime(t)
	hosts := slipHosts(t, false)
	ctx := within(t, time.Minute)
	ends := make(chan error, len(hosts))
	for _, h := range hosts {
		h.tcp.ClusterID = "orders "
		defer h.end()
		go func() { ends <- h.run(ctx) }()
	}
	for range hosts {
		if err := <-ends; !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), `ClusterID: "orders " has a blank at an end; write "orders"`) {
			t.Errorf("got %v, want an error that corrects the name", err)
		}
	}
}

// Only one host of three runs. Every call that waits for the others names them when its context
// ends, with their addresses.
func TestAloneNamesWhoIsMissing(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		network := transport.NewNetwork()
		end := network.Node("n1")
		defer end.Close()
		c, err := consensus.Open(within(t, time.Minute), consensus.Options{ID: "n1", Volatile: true, Transport: end,
			Peers: []consensus.Peer{{ID: "n1", Addr: end.Addr()}, {ID: "n2", Addr: "mem://b"}, {ID: "n3", Addr: "mem://c"}}})
		must(t, err)
		defer c.Close()
		n, err := kv.Open(within(t, time.Minute), kv.Options{ID: "n1", Transport: end, Coordinator: c})
		must(t, err)
		defer n.Close()
		for name, call := range map[string]func(context.Context) error{
			"Join": func(ctx context.Context) error { return n.Join(ctx, "orders") }, "Ready": n.Ready,
			"AssignSlots": func(ctx context.Context) error { _, err := n.AssignSlots(ctx, cluster.AllSlots()); return err },
		} {
			for _, patience := range []time.Duration{time.Second, 20 * time.Second} {
				began := time.Now()
				err := call(within(t, patience))
				if text := fmt.Sprint(err); !strings.Contains(text, "n2 at mem://b") || !strings.Contains(text, "n3 at mem://c") {
					t.Errorf("%s does not name the others: %v", name, err)
				}
				if took := time.Since(began); took > patience+time.Second {
					t.Errorf("%s ended after %v, want a second after its context at most", name, took)
				}
			}
		}
	})
}
