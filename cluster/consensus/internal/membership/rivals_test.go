package membership

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// clusterOf returns the claims of a cluster's hosts. Each letter is a host.
func clusterOf(living bool, hosts, voters, peers string) (all []Claim) {
	entries := func(ids string) (list []Entry) {
		for id := range strings.SplitSeq(ids, "") {
			list = append(list, Entry{ID: id})
		}
		return list
	}
	g := cluster.NewID()
	for id := range strings.SplitSeq(hosts, "") {
		all = append(all, Claim{id, g, living, entries(voters), entries(peers)})
	}
	return all
}

// stops reports whether the first cluster gives way, once each host has dialled those that it lists.
func stops(ours, theirs []Claim) bool {
	all := slices.Concat(ours, theirs)
	for _, c := range all {
		for _, list := range [][]Entry{c.Voters, c.Peers} {
			for i, e := range list {
				if at := slices.IndexFunc(all, func(c Claim) bool { return c.ID == e.ID }); at >= 0 {
					list[i].Found = all[at].Generation
				}
			}
		}
	}
	_, rivals := Judge(all[0], all[1:])
	return rivals != nil
}

func TestWhoGivesWay(t *testing.T) {
	for name, c := range map[string]struct {
		x, y []Claim
		want string
	}{
		"a lone peer beside its cluster": {
			clusterOf(true, "a", "a", "a"), clusterOf(true, "bc", "abc", "abc"), "x"},
		"a standalone directory beside a cluster": {
			clusterOf(true, "a", "a", "abc"), clusterOf(true, "bc", "abc", "abc"), "x"},
		"two copies of a standalone directory": {
			clusterOf(true, "a", "a", "abc"), clusterOf(true, "b", "b", "abc"), "xy"},
		"a stray calls a single peer": {
			clusterOf(true, "a", "a", "a"), clusterOf(true, "b", "b", "abc"), "y"},
		"an old voter calls a recovered one": {
			clusterOf(true, "a", "a", "abc"), clusterOf(false, "b", "abc", "abc"), ""},
		"most peers have old directories": {
			clusterOf(true, "a", "a", "abc"), clusterOf(false, "bc", "ab", "abc"), "xy"},
		"a larger cluster lists one host by mistake": {
			clusterOf(true, "abc", "abc", "abc"), clusterOf(true, "defg", "adefg", "adefg"), "y"},
		"new peers have founded their own": {
			clusterOf(true, "abc", "abc", "ade"), clusterOf(true, "de", "ade", "ade"), "y"},
		"a larger cluster has a single peer in one list": {
			clusterOf(true, "a", "a", "a"), clusterOf(true, "bcd", "bcd", "abc"), "y"},
		"they have not met": {
			clusterOf(true, "a", "a", "a"), clusterOf(true, "bcd", "bcd", "bcd"), ""},
	} {
		got := ""
		if stops(c.x, c.y) {
			got += "x"
		}
		if stops(c.y, c.x) {
			got += "y"
		}
		if got != c.want {
			t.Errorf("%s: %q give way, want %q", name, got, c.want)
		}
	}
}

func TestOfTwoThatHaveMetOneGivesWay(t *testing.T) {
	seed := testseed.For(t)
	t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	const all = "abcdefg"
	with := func(ids string) string { // some more
		for id := range strings.SplitSeq(all, "") {
			if r.IntN(4) == 0 && !strings.Contains(ids, id) {
				ids += id
			}
		}
		return ids
	}
	for range 5000 {
		border := 1 + r.IntN(len(all)-1)
		xs, ys := all[:border], all[border:]
		x, y := clusterOf(true, xs, with(xs), with(xs)), clusterOf(true, ys, with(ys), with(ys))
		lists := func(c Claim, ids string) bool {
			return slices.ContainsFunc(slices.Concat(c.Voters, c.Peers),
				func(e Entry) bool { return strings.Contains(ids, e.ID) })
		}
		if met := lists(x[0], ys) || lists(y[0], xs); met != (stops(x, y) || stops(y, x)) {
			t.Fatalf("have met: %v\n%+v\n%+v", met, x[0], y[0])
		}
		if len(x[0].Voters) >= len(ys) && !lists(x[0], ys) && stops(x, y) {
			t.Fatalf("a cluster is stopped by a caller that is no larger:\n%+v\n%+v", x[0], y[0])
		}
	}
}
