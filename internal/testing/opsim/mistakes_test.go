//go:build heavy

package opsim

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/rig"
)

// saved is a copy of a directory.
type saved struct {
	dir, of string // of is "" for a standalone node
	holds   keys
}

// operator makes mistakes on a site.
type operator struct {
	*site
	first string // the first peers
	shelf []saved
}

// setUp starts a sound cluster, and keeps copies of some directories.
func (o *operator) setUp() {
	alone := o.standalone()
	o.shelf = append(o.shelf, alone)
	o.first = rig.Pick(o.r, "a", "a", "abc", "abc", "abc")
	if o.r.IntN(3) == 0 {
		o.putBack(o.hosts[0], alone)
	}
	for _, h := range o.named(o.first + rig.Pick(o.r, "", "", "d")) {
		h.peers, h.stays = o.first, !strings.Contains(o.first, h.id)
		o.start(h)
	}
	for h, err := range o.each(time.Minute, isReady) {
		if err != nil {
			o.fail("%s in a sound cluster: %v", h.id, err)
		}
	}
	if len(o.running()) == 2 && o.r.IntN(2) == 0 {
		o.must(o.hosts[0].SetCopies(o.t.Context(), 2))
	}
	o.pass(2 * time.Second)
	for _, h := range o.running() {
		if o.r.IntN(3) == 0 {
			o.save(h)
			o.start(h)
			o.each(time.Minute, isReady)
		}
	}
	o.pass(2 * time.Second)
}

// pass lets clients write, and time pass.
func (o *operator) pass(d time.Duration) {
	end := time.Now().Add(d)
	o.write(min(d, 2*time.Second))
	time.Sleep(time.Until(end))
}

// standalone makes the directory of a standalone node with one key.
func (o *operator) standalone() saved {
	dir, key := filepath.Join(o.root, o.name("alone")), o.name("s")
	n, err := kv.Open(o.t.Context(), kv.Options{Dir: dir})
	o.must(err)
	o.must(errors.Join(n.Set(o.t.Context(), []byte(key), nil), n.Close()))
	o.acked[key] = true
	return saved{dir: dir, holds: keys{key: true}}
}

func (o *operator) save(h *host) {
	o.stop(h)
	s := saved{filepath.Join(o.root, o.name("copy")), h.id, maps.Clone(h.holds)}
	o.must(dircopy.Copy(o.dir(h), s.dir))
	o.shelf = append(o.shelf, s)
	o.trace.Add("%s is copied to %s", h.id, filepath.Base(s.dir))
}

func (o *operator) putBack(h *host, s saved) {
	o.replaceDir(h, s.holds)
	o.must(dircopy.Copy(s.dir, o.dir(h)))
	o.trace.Add("%s gets %s", h.id, filepath.Base(s.dir))
}

// somePeers returns a list that an operator might write for a host.
func (o *operator) somePeers(h *host) string {
	ids := strings.Split(rig.Pick(o.r, o.first, h.id, "a", "abc", "abc", "abd", "bcd", "ade"), "")
	slices.Sort(ids)
	return strings.Join(ids, "")
}

// err makes one mistake, on one host or alike on several.
func (o *operator) err() {
	hosts := o.shuffled(o.named("abcd" + rig.Pick(o.r, "", "e")))[:rig.Pick(o.r, 1, 1, 2, 2, 3)]
	kind, peers := o.r.IntN(6), o.somePeers(hosts[0])
	newPeers, together := kind == 0 || o.r.IntN(2) == 0, o.r.IntN(2) == 0
	for _, h := range hosts {
		if together {
			o.stop(h)
		}
	}
	for _, h := range hosts {
		own := slices.DeleteFunc(slices.Clone(o.shelf), func(s saved) bool { return s.of != h.id })
		switch {
		case kind == 1 || kind == 2:
			o.replaceDir(h, nil)
			o.trace.Add("%s gets an empty directory", h.id)
		case kind == 3 && len(own) > 0:
			o.putBack(h, rig.Pick(o.r, own...))
		case kind == 4:
			o.putBack(h, o.shelf[0])
		case kind == 5:
			o.putBack(h, rig.Pick(o.r, o.shelf...))
		case h.Host != nil && o.r.IntN(2) == 0:
			o.save(h)
		}
		if newPeers || h.peers == "" {
			h.peers, h.stays = peers, o.r.IntN(2) == 0
		}
		o.start(h)
		time.Sleep(rig.Pick(o.r, 0, 0, 300*time.Millisecond, 3*time.Second))
	}
}

// split cuts the network in two, or heals it.
func (o *operator) split() {
	o.net.Heal()
	if o.r.IntN(3) > 0 {
		return
	}
	list := o.shuffled(slices.Clone(o.hosts))
	border := 1 + o.r.IntN(2)
	for _, h := range list[:border] {
		o.trace.Add("%s is on the other side of a partition", h.id)
		for _, other := range list[border:] {
			o.net.Partition(cluster.NodeID(h.id), cluster.NodeID(other.id))
			o.net.Partition(cluster.NodeID(other.id), cluster.NodeID(h.id))
		}
	}
}
