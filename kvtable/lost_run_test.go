//go:build heavy

package kvtable

import (
	"errors"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/indexing"
)

// spoiler has a table whose first step meets the record "a", and then writes the record "b". Once
// it is armed, it deletes "a" in between, so that the run is lost.
type spoiler struct {
	users       *Table[user]
	byAge       *Index[user]
	armed, done bool
}

func newSpoiler(t *testing.T, n *kv.Node) *spoiler {
	s := &spoiler{users: New("users", userID)}
	s.byAge = s.users.Index("age", func(u user) Key {
		if u.Age < 0 {
			panic("a negative age")
		}
		if s.armed && !s.done && u.ID == "b" {
			s.done = true
			must(t, n.Delete(t.Context(), s.users.core.Keys.Record(K("a").text)))
		}
		return age(u)
	})
	return s
}

func TestARepairForgetsTheRecordsThatALostRunHasRefused(t *testing.T) {
	for name, data := range map[string]string{
		"undecodable": `{"ID":1}`,
		"duplicate":   `{"ID":"a","Email":"c@x"}`,
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				ctx, s := t.Context(), newSpoiler(t, n)
				s.users.Unique("email", email)
				withoutSweeper(t, n, s.users)
				must(t, put(t, n, s.users, user{ID: "a"}, user{ID: "b"},
					user{ID: "c", Email: "c@x"}))
				keys := s.users.core.Keys
				unfit := keys.Encode(&format.Record{ID: "a#", Data: []byte(data)})
				must(t, n.Set(ctx, keys.Record("a#"), unfit))
				must(t, n.Delete(ctx, keys.Entry("age", K(0).text, "b#")))

				a, r := &indexing.Audit{Table: s.users.core, N: n}, &indexing.Repairer{Table: s.users.core, N: n}
				a.SuspectAll()
				s.armed = true
				must(t, r.RepairRecords(ctx, a))
				must(t, errors.Join(r.Unfit, r.Duplicate))
				if !s.done || r.Repaired != 1 || r.Taken != nil {
					t.Errorf("the run was lost: %t; the result is %+v", s.done, r)
				}
			})
		})
	}
}

func TestASweepForgetsThePanicOfALostRun(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		s := newSpoiler(t, n)
		withoutSweeper(t, n, s.users)
		must(t, put(t, n, New("users", userID), user{ID: "a", Age: -1}, user{ID: "b"}))
		s.armed = true
		must(t, indexing.Sweep(t.Context(), n, s.byAge.core))
		if !s.done {
			t.Error("no run was lost")
		}
		lists(t, n, s.byAge, Query{}, "b")
	})
}
