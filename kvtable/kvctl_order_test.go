package kvtable

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// placeOrder stores an order about the user ann, as kvctl does, and returns its name.
func placeOrder(t *testing.T, n *kv.Node, users *table, o format.Order) string {
	t.Helper()
	rec, err := users.read(n.Reader(t.Context()), newKey("ann"), new(record))
	must(t, err)
	o.ID, o.Was = rec.ID, rec.Digest()
	name := rand.Text()
	must(t, n.Set(t.Context(), users.keys.Order(name), o.Encode()))
	return name
}

// orderAnswer places an order, and returns its final answer.
func orderAnswer(t *testing.T, n *kv.Node, users *table, o format.Order) format.Answer {
	t.Helper()
	name := placeOrder(t, n, users, o)
	for range 100 {
		time.Sleep(pause)
		var a format.Answer
		it, err := lookUp(n.Reader(t.Context()), users.keys.Answer(name))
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

// A process has seen an order, and is slow. Meanwhile the order is withdrawn, or another process
// carries it out, and the record comes back as it was.
func TestAnOrderThatIsGoneDoesNotRun(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users, ctx := New("users", userID), t.Context()
		keys := users.core.keys
		for _, o := range []format.Order{editTo(`{"ID":"ann","Age":3}`),
			{Action: format.Delete}} {
			for _, taken := range []bool{false, true} {
				must(t, put(t, n, users, user{ID: "ann"}))
				name := placeOrder(t, n, users.core, o)
				slow := recordOrder{table: users.core, n: n, name: name}
				value, err := n.Get(ctx, keys.Order(name))
				if must(t, err); !slow.decode(value) {
					t.Fatalf("%s is not understood", value)
				}
				if quick := slow; taken {
					quick.serve(ctx)
					must(t, n.Delete(ctx, keys.Answer(name), kv.IfExists()))
					must(t, put(t, n, users, user{ID: "ann"}))
				} else {
					must(t, n.Delete(ctx, keys.Order(name)))
				}
				slow.serve(ctx)
				got, err := users.Get(n.Reader(ctx), K("ann"))
				if err != nil || got.Age != 0 || countKeys(t, n, "kvtable/") != 1 {
					t.Errorf("%s, taken %t: an answer is left, or the record is %+v, %v",
						o.Action, taken, got, err)
				}
			}
		}
	})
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
			it, err := n.Lookup(t.Context(), service.core.keys.Record("ann#"))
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
			a := users.core.previewDeletion(t.Context(), n, newKey("ann"), limit)
			if got := fmt.Sprint(a.Effects, a.Capped); got != want {
				t.Errorf("limit %d: got %s, want %s", limit, got, want)
			}
		}
	})
}

func TestNoChangeOfAnEditIsLost(t *testing.T) {
	type line struct{ Item string }
	type cart struct {
		ID    string
		Note  string `json:",omitempty"`
		Price float64
		Lines []line
		Sizes map[string]int
	}
	id := func(c cart) Key { return K(c.ID) }
	plain := New("carts", id).core
	upgrading := New("carts", id, Options[cart]{Version: 1,
		Upgrade: func(_ int, data []byte) (cart, error) {
			var old struct {
				ID    string
				Euros float64
			}
			err := json.Unmarshal(data, &old)
			return cart{ID: old.ID, Price: 100 * old.Euros}, err
		}}).core
	const dropped = `{"ID":"a","Gone":"\u003cx","Price":1}`
	for _, c := range []struct {
		table              *table
		old, next, refusal string
	}{
		{plain, `{"ID":"a"}`, `{"id":"a", "note":"x", "Price":1.50, "Sizes":{"s":0}}`, ""},
		{plain, `{"ID":"a","Note":"x"}`, `{"ID":"a","Note":""}`, ""},
		{plain, `{"ID":"a","Sizes":{"s":1}}`, `{"ID":"a","Sizes":{}}`, ""},
		{plain, dropped, `{"ID":"a","Gone":"<x","Price":2}`, ""},
		{plain, dropped, `{"ID":"a","Gone":"y","Price":1}`, "them: Gone;"},
		{plain, dropped, `{"ID":"a","Price":1}`, "them: Gone;"},
		{plain, `{"ID":"a"}`, `{"ID":"a","Nose":"x"}`, "them: Nose;"},
		{plain, `{"ID":"a"}`, `{"ID":"a","Nose":false}`, "them: nose;"},
		{plain, `{"ID":"a"}`, `{"ID":"a","Lines":[{"Item":"x"},{"Iten":"y"}]}`, "Lines[1].Iten"},
		{plain, `{"ID":"a"}`, `{"ID":"a","Note":"x","note":"y"}`, "two fields for one"},
		{plain, `{"ID":"a"}`, `{"ID":"a","Price":9007199254740993}`, "Price"},
		{plain, `{"ID":"a"}`, `{"ID":"a","Price":"1"}`, "cannot decode"},
		{plain, `{"ID":"a"}`, `{"ID":"b"}`, "an ID cannot change"},
		{plain, `{"ID":"a"}`, `null`, "an ID cannot change"},
		{upgrading, `{"ID":"a","Euros":1,"Gone":1}`, `{"ID":"a","Euros":2,"Gone":1}`, ""},
		{upgrading, `{"ID":"a","Euros":1}`, `{"ID":"a","Euros":2,"Price":300}`, `field "Price"`},
	} {
		_, err := c.table.edited(&record{ID: "a#", Data: []byte(c.old)}, []byte(c.next))
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s to %s: got %v, want the refusal %q", c.old, c.next, err, c.refusal)
		}
	}
	_, err := plain.edited(&record{ID: "a#", Version: 1}, []byte(`{"ID":"a"}`))
	is(t, err, ErrSchema)
}
