//go:build heavy

package kvtable

import (
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/steps"
)

// answerTo requests a check as kvctl does, and returns the error in the answer.
func answerTo(t *testing.T, n *kv.Node, of *Table[user]) string {
	t.Helper()
	must(t, n.Set(t.Context(), of.core.Keys.Request(), nil))
	for range 300 {
		time.Sleep(steps.Pause)
		it, err := table.LookUp(n.Reader(t.Context()), of.core.Keys.Request())
		if must(t, err); !it.Exists() || len(it.Value) > 0 {
			return string(it.Value)
		}
	}
	t.Fatal("no program has answered")
	return ""
}

func TestProgramsGiveATableItsIndexesBack(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx := t.Context()
		one, other := New("users", userID), New("users", userID)
		byAge, byTag := one.Index("age", age), other.Multi("tags", tags)
		must(t, one.Prepare(ctx, n))
		must(t, other.Prepare(ctx, n))
		must(t, put(t, n, one, user{ID: "ann", Age: 1, Tags: []string{"a"}}))
		time.Sleep(time.Second)
		for it, err := range n.Scan(ctx, one.Prefix()) {
			if must(t, err); !strings.HasPrefix(string(it.Key), one.core.Keys.Records()) {
				must(t, n.Delete(ctx, it.Key))
			}
		}
		must(t, n.Set(ctx, one.core.Keys.Checker(), nil, kv.TTL(steps.LeaseTime))) // one that has died
		if failure := answerTo(t, n, one); failure != "" {
			t.Fatal(failure)
		}
		time.Sleep(2 * deploy.SweepRest)
		lists(t, n, byAge, Query{}, "ann")
		lists(t, n, byTag, Query{}, "ann")
	})
}

func TestTheAnswerHasTheErrorOfTheCheck(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		users.Index("tag", func(u user) Key { return K(u.Tags[0]) })
		must(t, users.Prepare(t.Context(), n))
		for value, want := range map[string]string{"{": "ann", `{"ID":"ann"}`: "panic"} {
			must(t, n.Set(t.Context(), users.core.Keys.Record("ann#"), []byte("1 0 $ "+value)))
			if got := answerTo(t, n, users); !strings.Contains(got, want) {
				t.Errorf("got the answer %q, want %q in it", got, want)
			}
		}
	})
}
