package kvctl

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testsize"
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
	testsize.Slow(t)
	const orphans = "Records of table tickets that refer to a missing record: "
	alone(t, func(d *desk, n *kv.Node) {
		h := d.helpDesk(n, true)
		d.openTicket(n, h, "red", 2000)
		d.kvctl("backup monday", 0)
		d.openTicket(n, h, "red", 1)
		d.openTicket(n, h, "blue", 1)
		d.write("orgs", d.results("export", "kvtable/orgs/r/"))

		d.kvctl("rewind -yes -table orgs monday", 0, orphans+`1, such as ("blue", 1)`)
		d.kvctl("import orgs", 0, orphans+"0")

		d.prints("delete -record kvtable/tickets/r/{red#}!a1#", "1\n")
		d.kvctl("rewind -yes -tenant red monday", 0, orphans+"0")
		if no := d.openTicket(n, h, "red", 1); no != 2 {
			t.Errorf("got the number %d after the rewind, want 2", no)
		}

		// Now the only program that answers knows no reference.
		n = d.elsewhere()
		d.helpDesk(n, false)
		d.kvctl("set -yes kvtable/orgs/f/tickets/org x", 0)
		d.kvctl("import orgs", 0, "No running program has checked the references of table tickets")
		d.kvctl("drop-index -yes tickets org", 0)
		if out := d.kvctl("import orgs", 0); strings.Contains(out, "refer") {
			t.Errorf("got %s for a reference that is dropped", out)
		}
	})
}

func TestStatusNamesALongText(t *testing.T) {
	testsize.Slow(t)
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
