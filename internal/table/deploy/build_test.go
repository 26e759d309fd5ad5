//go:build heavy

package deploy

import (
	"fmt"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testtable"
)

func TestATableForgetsTheBuildThatHasStartedLongestAgo(t *testing.T) {
	var a format.Accepted
	testtable.OnNode(t, kv.Options{}, func(t *testing.T, n *kv.Node) {
		accept := func(name string) {
			id := func(v string) table.Key { return table.NewKey(v) }
			visits := testtable.New("visits", id, table.Options{})
			s := &startup{Table: visits, n: n, entry: rosterEntry{Executable: name}}
			s.acceptBuild(&a, n.Now())
		}
		for i := range 2 * maxBuilds {
			accept(fmt.Sprint(i))
			accept("a nightly tool")
		}
	})
	if len(a.Executables) != maxBuilds || a.Find("a nightly tool") == nil || a.Find("0") != nil {
		t.Errorf("got %+v", a.Executables)
	}
}
