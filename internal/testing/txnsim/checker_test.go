//go:build heavy

package txnsim

import (
	"fmt"
	"strings"
	"testing"
)

// made makes an op from steps such as "a=1 2" for a read, and "a:=1 2 3" for a write.
func made(begin, end int, out outcome, steps ...string) *op {
	o := &op{what: "op", begin: begin, end: end, outcome: out}
	for _, s := range steps {
		if key, list, ok := strings.Cut(s, ":="); ok {
			o.writes = append(o.writes, access{key, list})
		} else {
			key, list, _ = strings.Cut(s, "=")
			o.reads = append(o.reads, access{key, list})
		}
	}
	return o
}

var madeHistories = []struct {
	name, want string // want is a part of the error
	ops        []*op
}{
	{"in turn", "<nil>", []*op{made(1, 2, done, "a=", "a:=1"), made(3, 4, done, "a=1", "a:=1 2"),
		made(5, 6, done, "a:=!3"), made(7, 8, done, "a=!3", "b=")}},
	{"an old read beside a write", "<nil>", []*op{made(1, 3, done, "a=", "a:=1"),
		made(2, 4, done, "a=")}},
	{"an unknown write that comes late", "<nil>", []*op{made(1, 2, unknown, "a=", "a:=1"),
		made(3, 4, done, "a="), made(5, 6, done, "a=1")}},
	{"an unknown write that never comes", "<nil>", []*op{made(1, 2, unknown, "a=", "a:=1"),
		made(3, 4, done, "a=", "a:=2")}},
	{"twice", "nobody wrote", []*op{made(1, 2, done, "a=", "a:=1"), made(3, 4, done, "a=1 1")}},
	{"after a refusal", "refused write", []*op{made(1, 2, refused, "a=", "a:=1"),
		made(3, 4, done, "a=1")}},
	{"built on a refusal", "refused write", []*op{made(1, 2, refused, "a=", "a:=1"),
		made(3, 4, unknown, "a=1", "a:=1 2"), made(5, 6, done, "a=1 2")}},
	{"lost update", "lost update", []*op{made(1, 3, done, "a=", "a:=1"),
		made(2, 4, done, "a=", "a:=2")}},
	{"stale read", "-time->", []*op{made(1, 2, done, "a=", "a:=1"), made(3, 4, done, "a=")}},
	{"read from the future", "-wr->", []*op{made(1, 2, done, "a=1"),
		made(3, 4, done, "a=", "a:=1")}},
	{"write skew", "-rw->", []*op{made(1, 3, done, "a=", "b=", "a:=1"),
		made(2, 4, done, "a=", "b=", "b:=2")}},
	{"half of an unknown transaction", "-rw->", []*op{
		made(1, 2, unknown, "a=", "b=", "a:=1", "b:=2"), made(3, 4, done, "a=1", "b=")}},
	{"blind writes in opposite orders", "-ww->", []*op{made(1, 3, done, "a:=!1", "b:=!4"),
		made(2, 4, done, "a:=!2", "b:=!3")}},
	{"a blind write is overwritten", "cycle", []*op{made(1, 4, done, "a=", "a:=1"),
		made(2, 3, done, "a:=!2"), made(5, 6, done, "a=1")}},
	{"a run that has seen a dropped write", "<nil>", []*op{
		made(1, 3, refused, "a=", "b=", "a:=1", "b:=2"), made(2, 4, tentative, "a=1", "b=2")}},
	{"half of a dropped write", "a part of a log", []*op{
		made(1, 3, refused, "a=", "b=", "a:=1", "b:=2"), made(2, 4, tentative, "a=1", "b=")}},
	{"a dropped write without its cause", "a part of a log", []*op{made(1, 4, refused, "b:=!1"),
		made(2, 5, refused, "a=", "b=!1", "a:=2"), made(3, 6, tentative, "a=2", "b=")}},
	{"long fork", "cycle", []*op{made(1, 5, done, "a=", "a:=1"), made(2, 6, done, "b=", "b:=2"),
		made(3, 7, done, "a=1", "b="), made(4, 8, done, "a=", "b=2")}},
}

func TestCheckerJudgesKnownHistories(t *testing.T) {
	for _, h := range madeHistories {
		if got := fmt.Sprint(check(h.ops)); !strings.Contains(got, h.want) {
			t.Errorf("%s: got %s, want %q", h.name, got, h.want)
		}
	}
}
