//go:build heavy

package kvctl

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

type ticket struct {
	Org  string
	No   int64
	Text string
}

func (t ticket) org() kvtable.Key { return kvtable.K(t.Org) }

// helpDesk has a table of parents that has no index.
type helpDesk struct {
	orgs, tickets *kvtable.Table[ticket]
	numbers       *kvtable.Sequence
}

// helpDesk starts a program. One that is not whole has a plain index in place of the reference, and
// no search.
func (d *desk) helpDesk(n *kv.Node, whole bool) helpDesk {
	o := kvtable.Options[ticket]{Partitioned: true}
	h := helpDesk{orgs: kvtable.New("orgs", ticket.org, o), tickets: kvtable.New("tickets",
		func(t ticket) kvtable.Key { return kvtable.K(t.Org, t.No) }, o)}
	h.numbers = kvtable.NewSequence("numbers", h.tickets)
	if whole {
		kvtable.Refer(h.tickets, "org", h.orgs, ticket.org, kvtable.Cascade)
		kvtable.NewSearch("words", h.tickets,
			func(t ticket) (kvtable.Key, string) { return t.org(), t.Text })
	} else {
		h.tickets.Index("org", ticket.org)
	}
	d.must(errors.Join(h.orgs.Prepare(d.Context(), n), h.tickets.Prepare(d.Context(), n)))
	return h
}

func (d *desk) openTicket(n *kv.Node, h helpDesk, org string, words int) int64 {
	t := ticket{Org: org}
	for i := range words {
		t.Text += fmt.Sprint(i, " ")
	}
	d.must(n.Transact(d.Context(), func(tx *kv.Tx) (err error) {
		t.No, err = h.numbers.Next(tx, t.org())
		return errors.Join(err, h.orgs.Put(tx, ticket{Org: org}), h.tickets.Insert(tx, t))
	}))
	return t.No
}

func TestOrphansAfterARewindOrAnImport(t *testing.T) {
	testkit.Slow(t)
	const orphans = "Records of table tickets that refer to a missing record: "
	alone(t, func(d *desk, n *kv.Node) {
		h := d.helpDesk(n, true)
		d.openTicket(n, h, "red", 2000)
		d.kvctl("backup monday", 0)
		d.openTicket(n, h, "red", 1)
		d.openTicket(n, h, "blue", 1)
		d.write("orgs", d.results("export", "kvtable/orgs/r/"))

		d.kvctl("rewind -yes -table orgs monday", 4, "Left out: 1", "table tickets refer to it",
			orphans+"0")
		d.kvctl("delete -yes kvtable/orgs/r/{blue#}", 0)
		d.kvctl("rewind -yes -table orgs monday", 0, orphans+`1, such as ("blue", 1)`)
		d.kvctl("import orgs", 0, orphans+"0")

		d.prints("delete -record kvtable/tickets/r/{red#}!a1#", "1\n")
		d.kvctl("rewind -yes -tenant red monday", 0, orphans+"0")
		if no := d.openTicket(n, h, "red", 1); no != 3 {
			t.Errorf("got the number %d after the rewind, want 3", no)
		}

		// Now the only program that answers knows no reference.
		n = d.elsewhere()
		d.helpDesk(n, false)
		orgs := format.Layout{Prefix: "kvtable/orgs/", Partitioned: true}
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
			orgs.WriteSchema(tx, format.Schema{
				Referrers: []format.Referrer{{Table: "tickets", Index: "org", Number: 1}}})
			return nil
		}))
		d.kvctl("import orgs", 0, "No running program has checked the references of table tickets")
		d.kvctl("drop-index -yes tickets org", 0)
		if out := d.kvctl("import orgs", 0); strings.Contains(out, "refer") {
			t.Errorf("got %s for a reference that is dropped", out)
		}
	})
}

func TestARawImportKeepsTheReferencesToATableWithoutIndexes(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		d.openTicket(n, d.helpDesk(n, true), "red", 1)
		d.kvctl("export -out all", 0)
		d.elsewhere()
		d.kvctl("import -raw -yes all", 0)
		d.kvctl("delete -record kvtable/orgs/r/{red#}", 4, "table tickets refer to it")
	})
}

// node is a record of any table of a forest.
type node struct{ Org, ID, Parent string }

func (v node) org() kvtable.Key { return kvtable.K(v.Org) }
func (v node) id() kvtable.Key  { return kvtable.K(v.Org, v.ID) }

// forest has a tenant's folders in its partition, its keys and their uses in none, and the shares
// of its folders in that of another tenant.
type forest struct{ orgs, folders, keys, uses, shares *kvtable.Table[node] }

func (d *desk) forest(n *kv.Node) forest {
	o, K := kvtable.Options[node]{Partitioned: true}, kvtable.K
	byID := func(v node) kvtable.Key { return K(v.ID) }
	f := forest{kvtable.New("orgs", node.org, o), kvtable.New("tree", node.id, o),
		kvtable.New("keys", byID), kvtable.New("a-uses", byID), kvtable.New("shares", node.id, o)}
	kvtable.Refer(f.folders, "org", f.orgs, node.org, kvtable.Cascade)
	kvtable.Refer(f.folders, "parent", f.folders,
		func(v node) kvtable.Key { return K(v.Org, v.Parent) }, kvtable.Restrict)
	kvtable.Refer(f.keys, "org", f.orgs, node.org, kvtable.Cascade)
	kvtable.Refer(f.uses, "key", f.keys,
		func(v node) kvtable.Key { return K(v.Parent) }, kvtable.Cascade)
	kvtable.Refer(f.shares, "folder", f.folders,
		func(v node) kvtable.Key { return K(v.Parent, v.ID) }, kvtable.Cascade)
	for _, table := range []*kvtable.Table[node]{f.orgs, f.folders, f.keys, f.uses, f.shares} {
		d.must(table.Prepare(d.Context(), n))
	}
	return f
}

func (d *desk) plant(n *kv.Node, table *kvtable.Table[node], all ...node) {
	for _, v := range all {
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error { return table.Put(tx, v) }))
	}
}

func TestDeleteOfRecordsObeysReferences(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		f := d.forest(n)
		d.plant(n, f.orgs, node{Org: "red"}, node{Org: "blue"})
		d.plant(n, f.keys, node{Org: "red", ID: "k"})
		// A ring, which is followed by more folders than one step takes.
		d.plant(n, f.folders, node{"red", "a", "a"}, node{"red", "b", "a"}, node{"red", "a", "b"})
		for i := range 300 {
			d.plant(n, f.folders, node{"red", fmt.Sprint("c", i), "b"})
		}
		d.kvctl("delete -record kvtable/tree/r/{red#}a#", 4, "table tree refer to it: 1")
		d.kvctl("delete -yes -record -prefix kvtable/*/r/{red#}", 4, "302", "table keys refer")
		d.prints("count kvtable/orgs/r/", "2\n")
		d.prints("delete -record kvtable/orgs/r/{red#} kvtable/keys/r/k# kvtable/keys/r/k#", "2\n")

		d.plant(n, f.keys, node{Org: "blue", ID: "k"})
		d.kvctl("delete -record kvtable/orgs/r/{blue#}", 4)
		d.kvctl("drop-index -yes keys org", 0)
		d.prints("delete -record kvtable/orgs/r/{blue#}", "1\n")
	})
}

func TestRewindOfATenantBringsBackItsCascade(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		f, ctx := d.forest(n), d.Context()
		d.plant(n, f.orgs, node{Org: "red"}, node{Org: "blue"})
		d.plant(n, f.folders, node{"red", "a", "a"})
		d.plant(n, f.keys, node{Org: "red", ID: "k1"}, node{Org: "red", ID: "moved"},
			node{Org: "blue", ID: "k2"})
		d.plant(n, f.uses, node{ID: "u1", Parent: "k1"}, node{ID: "u2", Parent: "k2"})
		d.plant(n, f.shares, node{"blue", "a", "red"})
		d.kvctl("backup monday", 0)
		d.plant(n, f.keys, node{Org: "blue", ID: "moved"})
		_, err := f.keys.DeleteAll(ctx, n, kvtable.Query{Prefix: kvtable.K("k2")})
		d.must(err)
		_, err = f.orgs.DeleteAll(ctx, n, kvtable.Query{Prefix: kvtable.K("red")})
		d.must(err)

		d.kvctl("rewind -yes -tenant red monday", 4, "Written: 4", "Records of table keys that",
			"Records of table a-uses that", "kvtable/shares/r/{blue#}a#")
		d.prints("count kvtable/shares/r/", "0\n")
		d.prints("count kvtable/a-uses/r/", "1\n")
		keys, err := f.keys.GetMany(n.Reader(ctx), kvtable.K("k1"), kvtable.K("k2"), kvtable.K("moved"))
		if d.must(err); len(keys) != 2 || keys[kvtable.K("moved")].Org != "blue" {
			t.Errorf("got the keys %v, want k1, and the moved one as it was", keys)
		}

		// The new folder can go only when the old one is back under its earlier parent.
		d.plant(n, f.folders, node{"red", "0", "a"}, node{"red", "a", "0"})
		d.kvctl("rewind -yes -tenant red monday", 0, "Written: 1", "Deleted: 1")
	})
}

func TestStatusNamesALongText(t *testing.T) {
	testkit.Slow(t)
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		old := d.helpDesk(c.Node(0), false)
		d.openTicket(c.Node(0), old, "red", 2000)
		d.openTicket(c.Node(0), old, "red", 2001)
		d.helpDesk(c.Node(0), true)
		d.kvctl("status", 4, "1 record with too many words for its search words",
			`"kvtable/tickets/r/{red#}!a2#"`, "Shorten the text",
			"kvctl get -record 'kvtable/tickets/r/{red#}!a2#'")
	})
}

// through leads kvctl to a server that shows each request to f first.
func (d *desk) through(n *kv.Node, f func(*http.Request)) {
	d.env["KVCTL_ADDR"] = ""
	h := deskAdmin(n)
	d.serve("proxy", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f(r)
		h.ServeHTTP(w, r)
	}))
}

// withLostTenant runs f when the tenant red is deleted. The backup has its keys bob and eve, with a
// use each, and a second use of bob that also refers to red itself.
func withLostTenant(t *testing.T, f func(*desk, *kv.Node, forest)) {
	alone(t, func(d *desk, n *kv.Node) {
		all := d.forest(n)
		grants := kvtable.New("grants", func(v node) kvtable.Key { return kvtable.K(v.ID) })
		kvtable.Refer(grants, "org", all.orgs, node.org, kvtable.Cascade)
		kvtable.Refer(grants, "key", all.keys,
			func(v node) kvtable.Key { return kvtable.K(v.Parent) }, kvtable.Cascade)
		d.must(grants.Prepare(d.Context(), n))
		d.plant(n, all.orgs, node{Org: "red"}, node{Org: "blue"})
		d.plant(n, all.keys, node{Org: "red", ID: "bob"}, node{Org: "red", ID: "eve"})
		d.plant(n, all.uses, node{ID: "u1", Parent: "bob"}, node{ID: "u2", Parent: "eve"})
		d.plant(n, grants, node{"red", "g", "bob"})
		d.kvctl("backup monday", 0)
		_, err := all.orgs.DeleteAll(d.Context(), n, kvtable.Query{Prefix: kvtable.K("red")})
		d.must(err)
		f(d, n, all)
	})
}

func TestRewindGivesNothingToTheNewHolderOfAnID(t *testing.T) {
	testkit.Slow(t)
	const rewind, bob = "rewind -tenant red monday", "kvtable/keys/r/bob#"
	newBob := node{Org: "blue", ID: "bob"}
	isSpared := func(d *desk) {
		d.kvctl("get -record "+bob, 0, "blue")
		d.prints("scan -keys kvtable/a-uses/r/ kvtable/grants/r/", "kvtable/a-uses/r/u2#\n")
	}
	t.Run("before the plan", func(t *testing.T) {
		withLostTenant(t, func(d *desk, n *kv.Node, f forest) {
			d.plant(n, f.keys, newBob)
			d.kvctl(rewind+" -yes", 4, "Written: 3", bob, "kvtable/a-uses/r/u1#")
			isSpared(d)
		})
	})
	t.Run("at the prompt", func(t *testing.T) {
		withLostTenant(t, func(d *desk, n *kv.Node, f forest) {
			takes := meanwhile(func() { d.plant(n, f.keys, newBob) })
			d.typing(io.MultiReader(takes, strings.NewReader("yes\n")), rewind, 4, "Left out: 3")
			isSpared(d)
		})
	})
	t.Run("at the write", func(t *testing.T) {
		withLostTenant(t, func(d *desk, n *kv.Node, f forest) {
			var once sync.Once
			d.through(n, func(r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				r.Body = io.NopCloser(bytes.NewReader(body))
				if bytes.Contains(body, []byte(`"import"`)) && bytes.Contains(body, []byte(`"records"`)) {
					once.Do(func() { d.plant(n, f.keys, newBob) })
				}
			})
			d.kvctl(rewind+" -yes", 4, "Left out: 1")
			d.kvctl("get -record "+bob, 0, "blue")
		})
	})
}

func TestRewindFollowsWhatAnEarlierRunHasBroughtBack(t *testing.T) {
	testkit.Slow(t)
	withLostTenant(t, func(d *desk, _ *kv.Node, _ forest) {
		d.kvctl("rewind -yes -table keys monday", 0)
		d.kvctl("rewind -yes -tenant red monday", 0, "Written: 4")
	})
}

func TestDeleteSaysWhatToDoAboutRings(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		f := d.forest(n)
		d.plant(n, f.orgs, node{Org: "red"})
		for i := range 300 {
			a, b := fmt.Sprint("a", i), fmt.Sprint("b", i)
			d.plant(n, f.folders, node{"red", a, a}, node{"red", b, a}, node{"red", a, b})
		}
		d.kvctl("delete -yes -record -prefix kvtable/tree/r/", 4, "in a ring", "command of its own")
		d.prints("delete -record kvtable/tree/r/{red#}a0# kvtable/tree/r/{red#}b0#", "2\n")
	})
}
