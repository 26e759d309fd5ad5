//go:build heavy

package kvctl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

func TestADeletionSaysWhatItTakes(t *testing.T) {
	testkit.Slow(t)
	type post struct {
		ID      int
		Author  string
		Readers []string
	}
	K := kvtable.K
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n, ctx := c.Node(1), d.Context()
		userID := func(v node) kvtable.Key { return K(v.ID) }
		d.must(kvtable.New("users", userID).Prepare(ctx, c.Node(0))) // a tool
		users, bills := kvtable.New("users", userID), kvtable.New("bills", userID)
		posts := kvtable.New("posts", func(p post) kvtable.Key { return K(p.ID) })
		posts.Sum("written", func(p post) (kvtable.Key, int64) { return K(p.Author), 1 })
		kvtable.Refer(posts, "author", users,
			func(p post) kvtable.Key { return K(p.Author) }, kvtable.Cascade)
		kvtable.ReferAll(posts, "readers", users, func(p post) (all []kvtable.Key) {
			for _, id := range p.Readers {
				all = append(all, K(id))
			}
			return all
		}, func(p *post, _ kvtable.Key) { p.Readers = nil })
		kvtable.Refer(bills, "payer", users,
			func(v node) kvtable.Key { return K(v.Parent) }, kvtable.Restrict)
		d.must(errors.Join(users.Prepare(ctx, n), posts.Prepare(ctx, n), bills.Prepare(ctx, n)))
		d.plant(n, users, node{ID: "annie"}, node{ID: "bob"}, node{ID: "eve"})
		d.must(n.Transact(ctx, func(tx *kv.Tx) error {
			return errors.Join(posts.Put(tx, post{1, "annie", []string{"annie"}}),
				posts.Put(tx, post{2, "annie", nil}),
				posts.Put(tx, post{3, "bob", []string{"annie"}}))
		}))

		const erase = "record delete users annie"
		d.kvctl(erase, 1, `deletes record annie of table users: {"Org":"","ID":"annie"`,
			"TABLE DELETED DETACHED users 1 - posts 2 1 ", "nothing was changed")
		const protected = `table "bills" has a record that refers by "payer"`
		d.typing(yesAfter(func() { d.plant(n, bills, node{ID: "1", Parent: "annie"}) }), erase, 1,
			protected, "nothing was changed")
		if out := d.kvctl(erase, 1, protected); strings.Contains(out, "Type yes") {
			t.Error("kvctl asks about a deletion that must fail")
		}
		d.prints("count kvtable/*/r/", "7\n")
		d.kvctl("record delete -yes bills 1", 0, "No other record refers to it")
		d.typing(strings.NewReader("yes\n"), erase, 0, "Deleted: record annie of table users")
		d.prints("record list posts", "3\t"+`{"ID":3,"Author":"bob","Readers":null}`+"\n")
		d.prints("count -contains annie", "0\n")
		d.typing(yesAfter(func() { d.kvctl("record delete -yes users eve", 0) }),
			"record delete users eve", 4, "deleted meanwhile")
		d.hasNoOrders()
	})
}

func TestADeletionTakesACascadeBeyondOneTransaction(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		f := d.forest(n)
		d.plant(n, f.orgs, node{Org: "red"}, node{Org: "blue"})
		d.plant(n, f.folders, node{"red", "a", "a"}, node{"blue", "a", "a"})
		for i := range 300 {
			d.plant(n, f.folders, node{"red", fmt.Sprint(i), "a"})
		}
		err := n.Transact(d.Context(),
			func(tx *kv.Tx) error { return f.orgs.Delete(tx, kvtable.K("red")) })
		if !errors.Is(err, kv.ErrTooLarge) {
			t.Fatalf("one transaction gets %v", err)
		}
		d.kvctl("record delete -yes orgs red", 0, "orgs 1 tree 301")
		d.prints("count kvtable/*/r/", "2\n")
	})
}

func TestADeletionLeavesLongerIDs(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		K := kvtable.K
		d.must(
			d.things(n, map[string]kvtable.Key{"a": K("a"), "b": K("a", false), "c": K("a", "")}).
				Prepare(d.Context(), n))
		d.kvctl("record delete -yes things a", 0)
		d.prints("count kvtable/things/r/", "2\n")
	})
}

func TestAToolChangesNothingPastAReference(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		// The service has stored its reference, and has stopped.
		h := d.helpDesk(n, false)
		d.openTicket(n, h, "red", 1)
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
			orgs := format.Layout{Prefix: "kvtable/orgs/", Partitioned: true}
			orgs.WriteSchema(tx, format.Schema{Referrers: []format.Referrer{
				{Table: "tickets", Index: "org", Number: 1, Cascade: true}}})
			return nil
		}))
		d.kvctl("record delete -yes orgs red", 1, "does not declare that reference")
		d.edits("tickets red 1", `{"Org":"red","No":1,"Text":"x"}`, 1,
			`declare the reference "org"`)
		d.prints("count kvtable/orgs/r/ kvtable/tickets/r/", "2\n")
	})
}

func TestAFullStoreDeletesARecord(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		d := newDesk(t)
		n, err := kv.Open(d.Context(), kv.Options{MaxMemory: 1 << 20})
		d.must(err)
		defer n.Close()
		d.serve("n1", deskAdmin(n))
		d.hire(n, d.staff(n, "staff", "email"), "red", 1)
		for i, size := 0, 1<<16; size > 0; i++ {
			if n.Set(d.Context(), fmt.Append(nil, i), make([]byte, size)) != nil {
				size /= 2
			}
		}
		d.edits("staff red 0", `{"Team":"red","ID":"0","Email":"longer@red","Age":30}`, 1, "full")
		d.kvctl("record delete -yes staff red 0", 0)
		d.prints("count kvtable/staff/r/", "0\n")
	})
}

func TestAnOrderWithoutAServiceIsWithdrawn(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		things := d.things(n, map[string]kvtable.Key{"a": kvtable.K("a")})
		const nobody, text = "nothing was changed: no running program", `{"Name":"b"}`
		d.kvctl("record delete -yes things a", 1, nobody, "has prepared table things")
		if kept := d.keptText(d.edits("things a", text, 1, nobody)); kept != text {
			t.Errorf("%q was kept", kept)
		}
		d.edits("things a -timeout 1s", text, 1, "nothing was changed")
		d.hasNoOrders()
		d.must(things.Prepare(d.Context(), n))
		time.Sleep(format.OrderTTL)
		d.prints("record get things a", `{"Name":"a"}`+"\n")
	})
}

// takeOrders acts as a program of the table things, which answers a preview, and leaves another
// answer to all other orders.
func (d *desk) takeOrders(n *kv.Node, other format.Answer) {
	keys := data.TableNamed("things")
	from, err := n.Position(d.Context())
	d.must(err)
	n.Go(func(ctx context.Context) {
		for e, err := range n.Watch(ctx, []byte(keys.Orders()), from) {
			o, isOrder := format.DecodeOrder(e.Value)
			if err != nil || !isOrder {
				continue
			}
			answer, name := other, strings.TrimPrefix(string(e.Key), keys.Orders())
			if o.Action == format.Preview {
				answer = format.Answer{
					Effects: []format.Effect{{Table: "things", Deleted: 1}}}
			}
			_ = n.Transact(ctx,
				func(tx *kv.Tx) error { // kvctl would report that nobody has answered
					tx.Delete(e.Key)
					tx.Set(keys.Answer(name), answer.Encode(), kv.TTL(format.OrderTTL))
					return nil
				})
		}
	})
}

func TestADeletionThatWasTakenHasAnUnknownOutcome(t *testing.T) {
	for says, answer := range map[string]format.Answer{
		"fallen silent": {Taker: "one that is killed"},
		"half-way":      {Refusal: "the node is closed", Partly: true},
	} {
		alone(t, func(d *desk, n *kv.Node) {
			d.things(n, map[string]kvtable.Key{"a": kvtable.K("a")})
			d.takeOrders(n, answer)
			d.kvctl("record delete -yes things a", 3, says, "THE OUTCOME IS UNKNOWN")
			d.hasNoOrders()
		})
	}
}

func TestAnOrderWhoseReceiptIsLostIsNotSentAgain(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		d.hire(n, d.staff(n, "staff"), "red", 1)
		h, orders := deskAdmin(n), 0
		d.serve("n1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(body))
			if bytes.Contains(body, []byte(`"action":"set"`)) {
				orders++
				h.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
			h.ServeHTTP(w, r)
		}))
		d.edits("staff red 0", `{"Team":"red","ID":"0","Email":"new","Age":30}`, 0)
		if d.kvctl("record get staff red 0", 0, "new"); orders != 1 {
			t.Errorf("the order was sent %d times", orders)
		}
	})
}

func TestDeleteWarnsOfKeysWithoutARecord(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		d.openTicket(n, d.helpDesk(n, true), "red", 1)
		const records, right = " kvtable/tickets/r/", "{red#}!a1#"
		d.kvctl("delete -record"+records+"{red#}1#", 0, "no record: 1 of 1", "kvctl record delete")
		d.kvctl("delete -record -prefix"+records+"{red#}1", 0, "no record has such a key")
		if out := d.kvctl("delete -record"+records+right+records+right, 0); out != "1\n" {
			t.Errorf("got %q for a record that is there", out)
		}
	})
}
