//go:build heavy

package kvtable

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/orders"
	"github.com/hessonite/kv/internal/table/steps"
)

// placeOrder stores an order about the user ann, as kvctl does, and returns its name.
func placeOrder(t *testing.T, n *kv.Node, users *table.Table, o format.Order) string {
	t.Helper()
	rec, err := users.Read(n.Reader(t.Context()), table.NewKey("ann"), new(format.Record))
	must(t, err)
	o.ID, o.Was = rec.ID, rec.Digest()
	name := rand.Text()
	must(t, n.Set(t.Context(), users.Keys.Order(name), o.Encode()))
	return name
}

// orderAnswer places an order, and returns its final answer.
func orderAnswer(t *testing.T, n *kv.Node, users *table.Table, o format.Order) format.Answer {
	t.Helper()
	name := placeOrder(t, n, users, o)
	for range 100 {
		time.Sleep(steps.Pause)
		var a format.Answer
		it, err := table.LookUp(n.Reader(t.Context()), users.Keys.Answer(name))
		if must(t, err); json.Unmarshal(it.Value, &a) == nil && a.Taker == "" {
			must(t, n.Delete(t.Context(), it.Key))
			return a
		}
	}
	t.Fatal("no program has answered")
	return format.Answer{}
}

func editTo(value string) format.Order {
	return format.Order{Action: format.Edit, Value: value}
}

func TestAToolLeavesAnEditToTheService(t *testing.T) {
	type idOnly struct{ ID string }
	bubble(t, func(t *testing.T, n *kv.Node) {
		end := time.Now().Add(time.Hour)
		service := New("users", userID, Options[user]{
			Expires: func(u user) time.Time { return end.Add(time.Duration(u.Age) * time.Hour) }})
		must(t, New("users", func(u idOnly) Key { return K(u.ID) }).Prepare(t.Context(), n))
		must(t, New("users", userID).Prepare(t.Context(), n)) // it lacks Expires
		must(t, service.Prepare(t.Context(), n))
		must(t, put(t, n, service, user{ID: "ann"}))
		for hours := 1; hours < 10; hours++ {
			a := orderAnswer(t, n, service.core, editTo(fmt.Sprintf(`{"ID":"ann","Age":%d}`, hours)))
			it, err := n.Lookup(t.Context(), service.core.Keys.Record("ann#"))
			must(t, err)
			if later := it.ExpiresAt.Sub(end).Hours(); a.Refusal != "" || later != float64(hours) {
				t.Fatalf("got %+v, and an expiry %v h later; want %d h", a, later, hours)
			}
		}
	})
}

func TestAPanicRefusesAnOrder(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		users.Index("tag", func(u user) Key { return K(u.Tags[0]) })
		ReferAll(users, "boss", users, func(u user) []Key { return []Key{email(u)} },
			func(*user, Key) { panic("no way") })
		must(t, users.Prepare(t.Context(), n))
		one := []string{"a"}
		must(t, put(t, n, users, user{ID: "ann", Tags: one}, user{ID: "bob", Email: "ann", Tags: one}))
		for _, o := range []format.Order{editTo(`{"ID":"ann"}`), {Action: format.Delete}} {
			if a := orderAnswer(t, n, users.core, o); !strings.Contains(a.Refusal, "panic") {
				t.Errorf("%s: got %+v", o.Action, a)
			}
		}
		lists(t, n, users, Query{}, "ann", "bob")
	})
}

func TestAPreviewStopsCounting(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users, posts, likes := New("users", userID), New("posts", userID), New("likes", userID)
		Refer(posts, "author", users, email, Cascade)
		Refer(likes, "post", posts, email, Cascade)
		for _, table := range []*Table[user]{users, posts, likes} {
			must(t, table.Prepare(t.Context(), n))
		}
		must(t, put(t, n, users, user{ID: "ann"}))
		must(t, put(t, n, posts, user{ID: "1", Email: "ann"}, user{ID: "2", Email: "ann"}))
		must(t, put(t, n, likes, user{ID: "1", Email: "2"}))
		for limit, want := range map[int]string{
			4: "[{users 1 0} {likes 1 0} {posts 2 0}] false",
			2: "[{users 1 0} {likes 0 0} {posts 1 0}] true",
		} {
			a := orders.PreviewDeletion(t.Context(), n, users.core, table.NewKey("ann"), limit)
			if got := fmt.Sprint(a.Effects, a.Capped); got != want {
				t.Errorf("limit %d: got %s, want %s", limit, got, want)
			}
		}
	})
}
