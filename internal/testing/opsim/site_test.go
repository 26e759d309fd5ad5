//go:build heavy

package opsim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/transport"
)

// site is the machines of one run. A host's ID is one letter, so a list of hosts is a string.
type site struct {
	t     *testing.T
	r     *rand.Rand
	trace rig.Trace
	net   *transport.Network
	root  string
	hosts []*host

	acked  keys
	serial int // for the names of keys and directories
}

type keys map[string]bool

// host is a machine. It is in use from its first start on.
type host struct {
	id, peers string
	stays     bool // it sets Advertise, so it stays although Peers lacks it
	used      bool

	*kvhost.Host // nil unless it runs
	end          transport.Transport
	refusal      error // why it did not open
	holds        keys  // its directory, when that was last looked at
}

func (s *site) fail(format string, args ...any) {
	s.t.Helper()
	s.trace.Add("FAIL: "+format, args...)
	s.t.Fatalf(format, args...)
}

// Write adds a line of a host's log to the trace.
func (s *site) Write(line []byte) (int, error) {
	s.trace.Add("%s", bytes.TrimSpace(line))
	return len(line), nil
}

func (s *site) must(err error) {
	if s.t.Helper(); err != nil {
		s.fail("%v", err)
	}
}

func (s *site) dir(h *host) string { return filepath.Join(s.root, h.id) }

func (s *site) name(kind string) string {
	s.serial++
	return fmt.Sprint(kind, s.serial)
}

func (s *site) named(ids string) []*host {
	return s.where(func(h *host) bool { return strings.Contains(ids, h.id) })
}

func (s *site) where(ok func(*host) bool) []*host {
	return slices.DeleteFunc(slices.Clone(s.hosts), func(h *host) bool { return !ok(h) })
}

func (s *site) running() []*host { return s.where(func(h *host) bool { return h.Host != nil }) }

func (s *site) inUse() []*host { return s.where(func(h *host) bool { return h.used }) }

func (s *site) shuffled(list []*host) []*host {
	s.r.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

func (h *host) isPeer() bool { return strings.Contains(h.peers, h.id) }

func (h *host) generation() cluster.ID { return h.Coordinator().Generation() }

// start starts a host, or restarts it. An error of Open is advice too.
func (s *site) start(h *host) {
	s.stop(h)
	o := kvhost.Options{Cluster: "orders", ID: h.id, Dir: s.dir(h)}
	for id := range strings.SplitSeq(h.peers, "") {
		o.Peers = append(o.Peers, id+"="+id+":1")
	}
	if _, err := os.Stat(filepath.Join(o.Dir, "host.json")); h.stays || err != nil {
		o.Advertise = h.id + ":1"
	}
	if *logs {
		o.Logger = hclog.New(&hclog.LoggerOptions{Name: h.id, Output: s, DisableTime: true,
			Level: hclog.Debug})
	}
	private.Of(&o.Node).Disk.Small = true
	var err error
	h.end, err = s.net.Listen(transport.MemoryOptions{
		NodeID: cluster.NodeID(h.id), ClusterID: o.Cluster, Addr: h.id + ":1"})
	s.must(err)
	o.Transport, h.used = h.end, true
	if h.Host, h.refusal = kvhost.Open(s.t.Context(), o); h.refusal != nil {
		s.must(h.end.Close())
	}
	s.trace.Add("%s starts with peers %s, stays %v: %v", h.id, h.peers, h.stays, h.refusal)
}

func (s *site) stop(h *host) {
	if h.Host == nil {
		return
	}
	s.look()
	s.trace.Add("%s stops", h.id)
	s.close(h)
}

func (s *site) close(h *host) {
	if h.Host != nil {
		err := errors.Join(h.Close(), h.end.Close())
		h.Host = nil
		s.must(err)
	}
}

// replaceDir stops a host, and takes its directory away.
func (s *site) replaceDir(h *host, holds keys) {
	s.stop(h)
	s.must(os.RemoveAll(s.dir(h)))
	h.holds = maps.Clone(holds)
}

// held returns the acknowledged keys that any directory holds.
func (s *site) held() keys {
	all := keys{}
	for _, h := range s.hosts {
		maps.Copy(all, h.holds)
	}
	return all
}

// look notes what the directories hold. No key may have vanished from all of them by itself.
func (s *site) look() {
	before := s.held()
	s.lookAgain()
	now := s.held()
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if !now[key] {
			s.fail("no directory holds %s any more, and nobody has warned of that", key)
		}
	}
}

// lookAgain is look after a step whose advice has said that writes are lost.
func (s *site) lookAgain() {
	for _, h := range s.running() {
		h.holds = keys{}
		for _, n := range h.Nodes() {
			maps.Copy(h.holds, s.keysOf(n))
		}
	}
}

func (s *site) keysOf(n *kv.Node) keys {
	found := keys{}
	for key := range s.acked {
		if _, err := n.Get(s.t.Context(), []byte(key), kv.EarlierData(), kv.LocalOnly()); err == nil {
			found[key] = true
		}
	}
	return found
}

// each calls f for all running hosts at once, and returns the errors.
func (s *site) each(limit time.Duration, f func(context.Context, *host) error) map[*host]error {
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	list := s.running()
	errs := make([]error, len(list))
	var wg sync.WaitGroup
	for i, h := range list {
		wg.Go(func() { errs[i] = f(ctx, h) })
	}
	wg.Wait()
	byHost := map[*host]error{}
	for i, h := range list {
		byHost[h] = errs[i]
	}
	return byHost
}

// write writes a new key through each running host, and returns those that have acknowledged it.
func (s *site) write(limit time.Duration) []*host {
	stem := s.name("k")
	errs := s.each(limit, func(ctx context.Context, h *host) error {
		return h.Node().Set(ctx, []byte(stem+h.id), nil)
	})
	took := s.where(func(h *host) bool { err, asked := errs[h]; return asked && err == nil })
	for _, h := range took {
		s.acked[stem+h.id] = true
		s.trace.Add("%s is acknowledged in cluster %.4s", stem+h.id, h.generation())
	}
	s.look()
	return took
}

// describe traces the state of all running hosts.
func (s *site) describe() {
	for _, h := range s.running() {
		c := h.Coordinator().Status()
		s.trace.Add("%s: peers %s, cluster %.4s, votes %v, leader %q, log %d/%d, holds %v", h.id,
			h.peers, c.Generation, c.Votes, c.Leader, c.Term, c.Last, slices.Sorted(maps.Keys(h.holds)))
	}
}
