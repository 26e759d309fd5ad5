//go:build heavy

package opsim

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/kvhost"
)

// advice is something that a host prints, and what an operator does about it. found has the groups
// of the pattern.
type advice struct {
	pattern string
	follow  func(o *operator, h *host, found []string)
}

// advices are ordered as an operator would take them: first what keeps a host from starting.
func advices() []advice {
	return []advice{
		{`to keep their data, move this directory away.*is lost`, (*operator).keepOneSide},
		{`belongs to host|only a peer can bring`, (*operator).startEmpty},
		{`or set Options.Advertise`, (*operator).advertise},
		{`keeps none of the earlier peers \((\w)`, (*operator).keepAPeer},
		{`keep the cluster that has your data.*is lost`, (*operator).keepOneCluster},
		{`no voter has the log of its cluster.*is lost`, (*operator).startEmpty},
		{`have other Peers.*one list`, (*operator).useOneList},
		{`start with that one, or an empty directory`, (*operator).startEmpty},
		{`the state is on \[?([" \w]+?)\]?:.*kvctl recover`, (*operator).recoverBest},
		{`may have a later state: stop all hosts.*one side are lost`, (*operator).keepOneHistory},
		{`the one whose decisions you keep.*one side are lost`, (*operator).keepOneHistory},
		{`voter "(\w)" at|dial (\w) at`, (*operator).startMissing},
		{`start them with the new Peers; if their disks are gone`, (*operator).finishChange},
		{`kvctl reset ([\w#]+)`, (*operator).reset},
		{`raise it to \d`, (*operator).raiseLevel},
		{`kvctl copies (\d)`, (*operator).setCopies},
		{`kvctl failover -force|call Failover with Force`, (*operator).force},
	}
}

func isReady(ctx context.Context, h *host) error { return h.Ready(ctx) }

// repair follows the advice until one cluster serves through all hosts.
func (o *operator) repair() {
	const steps, patience = 14, 3
	for step, idle := 0, 0; step < steps && idle <= patience; step++ {
		// A recovered group waits half a minute for its lost members.
		said := o.each(time.Duration(5+10*idle)*time.Second, isReady)
		o.look()
		o.describe()
		well := true
		for _, h := range o.inUse() {
			if h.Host == nil {
				said[h] = h.refusal
			}
			if said[h] != nil {
				o.trace.Add("%s says: %v", h.id, said[h])
				well = false
			}
		}
		switch idle++; {
		case o.followOne(said) || o.compareClusters() || well && o.compareLists():
			idle = 0
			time.Sleep(3 * time.Second)
		case well:
			return
		}
	}
	o.fail("the advice has led to no cluster that serves")
}

// followOne follows the first advice that any host gives.
func (o *operator) followOne(said map[*host]error) bool {
	for _, a := range advices() {
		for _, h := range o.shuffled(o.inUse()) {
			if said[h] == nil {
				continue
			}
			all := regexp.MustCompile(a.pattern).FindAllStringSubmatch(said[h].Error(), -1)
			for _, found := range all {
				if !strings.HasPrefix(a.pattern, "voter") || o.isMissing(found) {
					o.trace.Add("ADVICE of %s: %s", h.id, a.pattern)
					a.follow(o, h, found)
					return true
				}
			}
		}
	}
	return false
}

// clusters returns the running hosts by their generations.
func (o *operator) clusters() (list []cluster.ID) {
	for _, h := range o.running() {
		if g := h.generation(); !g.IsZero() && !slices.Contains(list, g) {
			list = append(list, g)
		}
	}
	return list
}

// compareClusters does what kvctl status advises if it gets the addresses of all hosts.
func (o *operator) compareClusters() bool {
	if len(o.clusters()) < 2 {
		return false
	}
	o.trace.Add("ADVICE of kvctl: two clusters")
	o.keepOneCluster(nil, nil)
	return true
}

// compareLists does what kvctl plan advises while the hosts have different lists.
func (o *operator) compareLists() bool {
	list := o.running()
	if !slices.ContainsFunc(list, func(h *host) bool { return h.peers != list[0].peers }) {
		return false
	}
	o.trace.Add("ADVICE of kvctl: one list")
	o.startWith(o.peersOf(list), list)
	return true
}

// peersOf returns the list by which some hosts of one cluster are to go.
func (o *operator) peersOf(hosts []*host) string {
	rank := func(h *host) (n int) {
		if h.Coordinator().Status().Votes {
			n += 2
		}
		if h.Coordinator().Status().Last > 0 {
			n += 2
		}
		if h.isPeer() {
			n++
		}
		return n
	}
	best := slices.MaxFunc(o.shuffled(hosts), func(a, b *host) int { return rank(a) - rank(b) })
	if !best.isPeer() {
		return best.id
	}
	return best.peers
}

// startWith starts hosts with a list, unless they run with it. Those that it lacks stay as spares.
func (o *operator) startWith(peers string, hosts []*host) {
	for _, h := range hosts {
		if h.Host == nil || h.peers != peers {
			h.peers, h.stays = peers, true
			o.start(h)
			time.Sleep(2 * time.Second)
		}
	}
}

func (o *operator) startEmpty(h *host, _ []string) {
	o.replaceDir(h, nil)
	o.start(h)
}

func (o *operator) advertise(h *host, _ []string) {
	h.stays = true
	o.start(h)
}

func (o *operator) useOneList(*host, []string) { o.compareLists() }

func (o *operator) keepAPeer(h *host, found []string) {
	if len(h.holds) == 0 {
		o.startEmpty(h, nil)
		return
	}
	h.peers = strings.Join(slices.Sorted(strings.SplitSeq(h.peers+found[1], "")), "")
	o.start(h)
}

func (o *operator) keepOneSide(h *host, _ []string) {
	if o.r.IntN(4) > 0 {
		o.startEmpty(h, nil)
		return
	}
	others := o.where(func(other *host) bool { return other.used && other != h })
	for _, other := range others {
		o.replaceDir(other, nil)
	}
	o.start(h)
	o.startWith(h.peers, others)
}

// keepOneCluster keeps any cluster of which some host has a log.
func (o *operator) keepOneCluster(*host, []string) {
	logged := o.where(func(h *host) bool {
		return h.Host != nil && !h.generation().IsZero() && h.Coordinator().Status().Last > 0
	})
	if len(logged) == 0 {
		logged = o.running()
	}
	g := rig.Pick(o.r, logged...).generation()
	kept := o.where(func(h *host) bool { return h.Host != nil && h.generation() == g })
	others := o.where(func(h *host) bool { return h.Host != nil && h.generation() != g })
	peers := o.peersOf(kept)
	o.trace.Add("the operator keeps cluster %.4s, with peers %s", g, peers)
	for _, h := range others {
		o.replaceDir(h, nil)
	}
	o.startWith(peers, slices.Concat(kept, others))
}

// recoverBest follows "Disaster recovery" in docs/tasks/operate.md.
func (o *operator) recoverBest(_ *host, found []string) { o.recoverOneOf(o.named(found[1])) }

// keepOneHistory recovers after a directory was put back. A host gives up its own writes only if it
// also lacks some of the recovered one: then there are two sides.
func (o *operator) keepOneHistory(*host, []string) {
	best := o.recoverOneOf(o.running())
	for _, h := range o.running() {
		lacks := func(key string) bool { return !h.holds[key] }
		if slices.ContainsFunc(slices.Collect(maps.Keys(best.holds)), lacks) {
			maps.DeleteFunc(o.acked, func(key string, _ bool) bool {
				return h.holds[key] && !best.holds[key]
			})
		}
	}
	o.lookAgain()
}

// recoverOneOf recovers the host with the latest log, and returns it, or nil if none runs.
func (o *operator) recoverOneOf(candidates []*host) *host {
	candidates = slices.DeleteFunc(candidates, func(h *host) bool { return h.Host == nil })
	if len(candidates) == 0 {
		return nil
	}
	all := o.running()
	for _, h := range all {
		o.stop(h)
	}
	best := o.latestLog(candidates)
	o.trace.Add("%s is recovered", best.id)
	o.must(kvhost.Recover(o.t.Context(), o.dir(best)))
	peers := best.peers
	if !best.isPeer() {
		peers = strings.Join(slices.Sorted(strings.SplitSeq(best.id+peers[1:], "")), "")
	}
	for _, h := range all {
		if h != best {
			o.must(os.RemoveAll(filepath.Join(o.dir(h), "raft")))
		}
	}
	o.startWith(peers, []*host{best})
	for _, h := range all {
		if h != best {
			h.peers, h.stays = peers, true
			o.start(h)
		}
	}
	return best
}

// latestLog returns the stopped host whose log ends in the highest term, and then highest entry.
func (o *operator) latestLog(hosts []*host) (best *host) {
	var term, last uint64
	for _, h := range hosts {
		s, err := consensus.Inspect(filepath.Join(o.dir(h), "raft"))
		if err == nil && (s.Term > term || s.Term == term && s.Last > last) {
			best, term, last = h, s.Term, s.Last
		}
	}
	if best == nil {
		o.fail("the advice is to recover, and no host that it names has a log")
	}
	return best
}

// finishChange starts the earlier peers with the new list. If they all run, their disks are gone.
func (o *operator) finishChange(h *host, _ []string) {
	if others := o.where(func(x *host) bool { return x.used && x.peers != h.peers }); len(others) > 0 {
		o.startWith(h.peers, others)
		return
	}
	o.recoverOneOf(o.running())
}

func (o *operator) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(o.t.Context(), d)
	o.t.Cleanup(cancel)
	return ctx
}

func (o *operator) reset(h *host, found []string) {
	for _, n := range h.Nodes() {
		if n.Status().ID == found[1] {
			o.trace.Add("reset %s: %v", found[1], n.Reset(o.within(10*time.Second)))
		}
	}
	o.lookAgain()
}

func (o *operator) raiseLevel(h *host, _ []string) {
	_, err := h.Coordinator().Propose(o.within(10*time.Second),
		cluster.SetLevel{Level: cluster.MaxLevel})
	o.trace.Add("level: %v", err)
}

func (o *operator) setCopies(h *host, found []string) {
	o.trace.Add("copies: %v", h.SetCopies(o.within(10*time.Second), int(found[1][0]-'0')))
}

// force promotes the member that is furthest. kvctl says first that the others' writes are lost.
func (o *operator) force(*host, []string) {
	var best *kv.Node
	for _, h := range o.running() {
		for _, n := range h.Nodes() {
			s := n.Status()
			if _, member := n.View().GroupOf(cluster.NodeID(s.ID)); !member {
				continue
			}
			if best == nil || s.LSN > best.Status().LSN {
				best = n
			}
		}
	}
	if best == nil {
		return
	}
	_, err := best.Failover(o.within(20*time.Second), kv.FailoverOptions{Force: true})
	o.trace.Add("force %s: %v", best.Status().ID, err)
	if err == nil {
		o.acked = o.keysOf(best)
		o.lookAgain()
	}
}

func (o *operator) isMissing(found []string) bool {
	return !o.named(found[1] + found[2])[0].used
}

// startMissing starts a peer that has never run.
func (o *operator) startMissing(h *host, found []string) {
	o.startWith(h.peers, o.named(found[1]+found[2]))
}
