//go:build heavy

package kvtable

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// usersByAge declares a table whose partitions are the ages.
func usersByAge() *Table[user] {
	return New("users", func(u user) Key { return K(u.Age, u.ID) }, Options[user]{Partitioned: true})
}

// fillPartitions stores as many users of each age as sizes says, and returns them in their order.
func fillPartitions(t *testing.T, n *kv.Node, edit func(*user), sizes ...int) (all []user) {
	for age, size := range sizes {
		for range size {
			u := user{ID: fmt.Sprintf("u%05d", len(all)), Email: fmt.Sprint(len(all), "@x"), Age: age}
			edit(&u)
			all = append(all, u)
		}
	}
	users := usersByAge()
	must(t, users.Prepare(t.Context(), n))
	must(t, put(t, n, users, all...))
	return all
}

// progressOfBuild returns the ID of the last user whom an unfinished build has passed, or "".
func progressOfBuild(t *testing.T, n *kv.Node, users *Table[user], index string) string {
	x, err := steps.CurrentIndex(t.Context(), n, users.core, index)
	must(t, err)
	it, err := table.LookUp(n.Reader(t.Context()), users.core.Keys.Progress(x))
	must(t, err)
	_, id, _ := strings.Cut(string(it.Value), "}")
	return strings.TrimSuffix(id, "#")
}

func TestABuildOfPartitionsContinuesAndIsShared(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 1, kvtest.Split(3))
		n := c.Node(0)
		all := fillPartitions(t, n, func(*user) {}, 2*steps.ScanSize, 1, 3, 2*steps.Size+50, 2)
		ctx, crash := context.WithCancel(t.Context())
		defer crash()
		users := usersByAge()
		byEmail := users.Index("email", func(u user) Key {
			if u.ID == all[steps.ScanSize+steps.Size+1].ID {
				crash()
			}
			return email(u)
		})
		if users.Prepare(ctx, n) == nil {
			t.Fatal("the build was not interrupted")
		}
		if got, want := progressOfBuild(t, n, users, "email"), all[steps.ScanSize-1].ID; got != want {
			t.Fatalf("the build has reached %q, want %q", got, want)
		}
		var wg sync.WaitGroup
		for i := range c.Len() {
			wg.Go(func() {
				if err := users.Prepare(t.Context(), c.Node(i)); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		count, err := byEmail.Count(n.Reader(t.Context()), Query{})
		if err != nil || count != len(all) {
			t.Fatalf("the index has %d of %d records: %v", count, len(all), err)
		}
		report, err := users.Check(t.Context(), n)
		if err != nil || report != (Report{Records: len(all)}) {
			t.Errorf("Check has found %+v, %v", report, err)
		}
	})
}

func TestABuildYieldsToAProcessThatIsAhead(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		all := fillPartitions(t, n, func(*user) {}, steps.Size+2)
		users, calls := usersByAge(), 0
		x := users.Index("email", func(u user) Key {
			calls++
			return email(u)
		})
		must(t, indexing.Register(t.Context(), n, x.core))
		stored, err := steps.CurrentIndex(t.Context(), n, users.core, "email")
		must(t, err)
		keys := users.core.Keys
		ahead := keys.Stored(K(0, all[steps.Size].ID).text)
		must(t, n.Set(t.Context(), keys.Progress(stored), []byte(ahead)))
		must(t, indexing.BuildIndex(t.Context(), n, users.core, stored))
		if calls != 1 {
			t.Errorf("the build has indexed %d records, want only the last", calls)
		}
	})
}

func TestAScanningBuildLosesNoWrite(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		all := fillPartitions(t, n, func(*user) {}, steps.Size+1)
		changed := user{ID: all[0].ID, Email: "changed@x"}
		inserted := user{ID: all[0].ID + "a", Email: "inserted@x"}
		writer := usersByAge()
		writer.Index("email", email) // a mark would change the schema, and the step conflict there
		write := sync.OnceFunc(func() { must(t, put(t, n, writer, changed, inserted)) })
		users := usersByAge()
		byEmail := users.Unique("email", func(u user) Key {
			if u.ID == all[steps.Size].ID { // the step has passed the others, and not committed
				write()
			}
			return email(u)
		})
		must(t, users.Prepare(t.Context(), n))
		lists(t, n, byEmail, Query{Prefix: K(all[0].Email)})
		lists(t, n, byEmail, Query{Prefix: K(changed.Email)}, changed.ID)
		lists(t, n, byEmail, Query{Prefix: K(inserted.Email)}, inserted.ID)
	})
}

func TestAScanningBuildTakesFewerLargeRecordsInAStep(t *testing.T) {
	testkit.Slow(t)
	const most = 70 // of these records fit into a step
	for name, enlarge := range map[string]func(*user){
		"bytes": func(u *user) { u.Email = strings.Repeat("x", steps.Bytes/(most-5)) },
		"keys": func(u *user) {
			for i := range steps.ScanWrites / (most - 5) {
				u.Tags = append(u.Tags, fmt.Sprint(i))
			}
		},
	} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			all := fillPartitions(t, n, enlarge, steps.Size)
			ctx, crash := context.WithCancel(t.Context())
			defer crash()
			users := usersByAge()
			users.Multi("tag", func(u user) []Key {
				if u.ID == all[most].ID {
					crash()
				}
				return tags(u)
			})
			if users.Prepare(ctx, n) == nil {
				t.Fatalf("%s: the build was not interrupted", name)
			}
			if got := progressOfBuild(t, n, users, "tag"); got == "" || got >= all[most].ID {
				t.Errorf("%s: the first step has reached %q", name, got)
			}
		})
	}
}
