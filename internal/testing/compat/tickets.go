package compat

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

// Ticket is a record of the table "tickets", which has a reference, a sequence and a search. Each
// organization has the numbers 1 to 3, and has had a 4. Below level 9, the text of number 3 has too
// many words for a record to list. From level 10 on, the search has only its new index.
type Ticket struct {
	Org  string
	No   int64
	Text string
}

func (t Ticket) ticket() Ticket { return t }

// The release has prepared the table with urgentTicket, then with Ticket, and then with
// ownedTicket. It has never seen assignedTicket.
type (
	urgentTicket struct {
		Ticket
		Urgent bool
	}
	ownedTicket struct {
		Ticket
		Owner string
	}
	assignedTicket struct {
		Ticket
		Assignee string
	}
)

type org struct{ ID string }

// desk is the tables of one program.
type desk[T any] struct {
	orgs    *kvtable.Table[org]
	tickets *kvtable.Table[T]
	byOrg   *kvtable.Index[T]
	words   *kvtable.Search[T]
	numbers *kvtable.Sequence
}

func newDesk[T interface{ ticket() Ticket }]() (d desk[T]) {
	k := kvtable.K
	d.orgs = kvtable.New("orgs", func(o org) kvtable.Key { return k(o.ID) })
	d.tickets = kvtable.New("tickets",
		func(t T) kvtable.Key { return k(t.ticket().Org, t.ticket().No) },
		kvtable.Options[T]{Partitioned: true})
	d.byOrg = kvtable.Refer(d.tickets, "org", d.orgs,
		func(t T) kvtable.Key { return k(t.ticket().Org) }, kvtable.Cascade)
	d.words = kvtable.NewSearch("words", d.tickets,
		func(t T) (kvtable.Key, string) { return k(t.ticket().Org), t.ticket().Text })
	d.numbers = kvtable.NewSequence("ticket-numbers", d.tickets)
	return d
}

// checkTickets uses the reference, the search, the sequence and the history of types.
func (s *State) checkTickets(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if len(s.Tickets) == 0 {
		return
	}
	d, r := newDesk[ownedTicket](), n.Reader(ctx, kv.Linearizable())
	s.listsTickets(t, d, r) // before Prepare, which would build what was lost
	if s.Level >= 10 {
		s.findsTickets(t, d, r)
	}
	if !s.imported {
		knowsTypes(ctx, t, n)
	}
	must(t, d.orgs.Prepare(ctx, n))
	must(t, d.tickets.Prepare(ctx, n))
	s.listsTickets(t, d, r)
	s.findsTickets(t, d, r)
	hasNoOldWords(ctx, t, n, "tickets")
	report, err := d.tickets.Check(ctx, n)
	if err != nil || report != (kvtable.Report{Records: len(s.Tickets)}) {
		t.Errorf("the check of the tickets reports %+v, %v", report, err)
	}

	for own := range slices.Chunk(s.Tickets, 3) {
		key := kvtable.K(own[0].Org)
		next, err := kv.TransactValue(ctx, n, func(tx *kv.Tx) (int64, error) {
			return d.numbers.Next(tx, key)
		})
		if next != 5 || err != nil {
			t.Errorf("the next number of %v is %d, %v; want 5", key, next, err)
		}
		must(t, n.Transact(ctx, func(tx *kv.Tx) error { return d.orgs.Delete(tx, key) }))
		yields(t, d.tickets.All(r, kvtable.Query{Prefix: key}))
	}
	err = n.Transact(ctx, func(tx *kv.Tx) error {
		return d.tickets.Insert(tx, ownedTicket{Ticket: s.Tickets[0]})
	})
	if !errors.Is(err, kvtable.ErrDangling) {
		t.Errorf("a ticket of a deleted organization: %v", err)
	}
}

// knowsTypes prepares two types that each drop a field and add one. Only the stored history tells
// that the first is a renaming, and the second a rollback.
func knowsTypes(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	err := newDesk[assignedTicket]().tickets.Prepare(ctx, n)
	if !errors.Is(err, kvtable.ErrSchema) {
		t.Errorf("Prepare with a renamed field: %v", err)
	}
	must(t, newDesk[urgentTicket]().tickets.Prepare(ctx, n))
}

// listsTickets finds each ticket by its organization.
func (s *State) listsTickets(t testing.TB, d desk[ownedTicket], r kv.Reader) {
	t.Helper()
	for own := range slices.Chunk(s.Tickets, 3) {
		key := kvtable.K(own[0].Org)
		yields(t, d.byOrg.All(r, kvtable.Query{Prefix: key}),
			ownedTicket{own[0], "eve"}, ownedTicket{own[1], "eve"}, ownedTicket{own[2], "eve"})
	}
}

// findsTickets finds each ticket by its words. To v0.7, a soft hyphen ends a word.
func (s *State) findsTickets(t testing.TB, d desk[ownedTicket], r kv.Reader) {
	t.Helper()
	for own := range slices.Chunk(s.Tickets, 3) {
		key := kvtable.K(own[0].Org)
		for words, want := range map[string][]int64{
			"cafe": {1, 2}, "print": {1, 3}, "cafe print": {1}, "w0 w259": {3}, "deleted": nil,
			"ca\u00adfe": {1, 2},
		} {
			page, err := d.words.Find(r, key, words, kvtable.Query{})
			must(t, err)
			var got []int64
			for _, found := range page.Items {
				got = append(got, found.No)
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("a search of %v for %q finds %v; want %v", key, words, got, want)
			}
		}
	}
}
