package cluster

import (
	"fmt"
	"strings"
	"testing"
)

// In seals, "p9!" says that the old primary p ends at LSN 9 and has restarted. "s-" has not
// answered. In want, the new primary comes before the new in-sync set.
func TestSuccessors(t *testing.T) {
	for name, c := range map[string]struct {
		seals, to string
		manual    bool
		want      string
	}{
		"nobody has restarted":          {"p- r5 s7", "", false, "s: r s"},
		"a primary that was put back":   {"p4! r5 s7", "p", false, "s: r s"},
		"a replica that was put back":   {"p- r4! s7", "", false, "s: s"},
		"a named one that was put back": {"p7 r4! s-", "r", true, "p: p"},
		"as much as a sound one":        {"p7 r5! s5", "", false, "p: p r s"},
		"all have restarted":            {"p7! r4! s5!", "p", false, "p: p s"},
		"all, with equal stores":        {"p7! r7! s7!", "p", false, "p: p r s"},
		"both have restarted":           {"p7! r5!", "p", false, "p: p"},
		"two of five were put back":     {"p9! r1! s2! t7! u8!", "p", false, "p: p t u"},
		"the only one that answers":     {"p- r4! s-", "", false, "r: r"},
		"one with a log":                {"p7! r7! s7", "p", false, "s: p r s"},
		"one with a log, that has less": {"p9! r5 s7", "p", false, "s: r s"},
		"one with a log is not alone":   {"p9! r5", "p", false, "r: p r"},
		"a named one without a log":     {"p- r7! s7", "r", false, "r: r s"},
		"no automatic failover":         {"p9! r5 s7", "p", true, "p: p r s"},
	} {
		g := Group{Primary: MemberID{Node: "p"}, Transition: Transition{To: NodeID(c.to)}}
		var sealed []sealedMember
		for s := range strings.FieldsSeq(c.seals) {
			m := MemberID{Node: NodeID(s[:1])}
			g.Members = append(g.Members, Member{MemberID: m, InSync: true})
			if s[1] != '-' {
				sealed = append(sealed, sealedMember{m,
					Seal{Last: 1, LSN: LSN(s[1] - '0'), Restarted: len(s) > 2}})
			}
		}
		ctl := NewController(Options{AutoFailover: !c.manual}, View{}, 0)
		best, set := ctl.successors(View{}, g, sealed)
		got := fmt.Sprint(best.Node, ":")
		for _, m := range set {
			got += " " + string(m.Node)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// During a split or a move a host may hold two members of a group. They must not pass the role to
// each other while their host is sick.
func TestSuccessorIsOnAnotherHost(t *testing.T) {
	primary, sibling, other := MemberID{Node: "a"}, MemberID{Node: "a#2"}, MemberID{Node: "b"}
	g := Group{Primary: primary, Members: []Member{
		{MemberID: primary, InSync: true, Health: Health{Trouble: Unreachable, Declines: true}},
		{MemberID: sibling, InSync: true}, {MemberID: other, InSync: true},
	}}
	sealed := []sealedMember{{primary, Seal{Last: 1, LSN: 9}}, {sibling, Seal{Last: 1, LSN: 9}},
		{other, Seal{Last: 1, LSN: 7}}}
	ctl := NewController(Options{AutoFailover: true}, View{}, 0)
	if best, _ := ctl.successors(View{Level: MaxLevel}, g, sealed); best.MemberID != other {
		t.Errorf("%s is promoted, want %s", best.Node, other.Node)
	}
}
