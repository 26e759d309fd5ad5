package main

import (
	"context"
	"errors"
	"iter"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/bench/member"
	"github.com/hessonite/kv/internal/bench/screens"
	"github.com/hessonite/kv/kvtable"
)

// kvScreens is this library as a screens.Store.
type kvScreens struct {
	member.Store
	node *kv.Node

	people              *kvtable.Table[screens.Person]
	orders              map[screens.Order]*kvtable.Index[screens.Person]
	byStatus, byCountry *kvtable.Index[screens.Person]
	words               *kvtable.Search[screens.Person]
	members             *kvtable.Table[screens.Member]
	byList              *kvtable.Index[screens.Member]
}

func openScreens(ctx context.Context, store member.Store, n *kv.Node) (member.Store, error) {
	type (
		key    = kvtable.Key
		person = screens.Person
	)
	k := kvtable.K
	people := kvtable.New("people", func(p person) key { return k(p.Account, p.ID) },
		kvtable.Options[person]{Partitioned: true})
	s := &kvScreens{Store: store, node: n, people: people}
	s.orders = map[screens.Order]*kvtable.Index[person]{
		screens.ByCreation: people.Index("created",
			func(p person) key { return k(p.Account, p.Created) }),
		screens.ByName: people.Index("name",
			func(p person) key { return k(p.Account, strings.ToLower(p.Name)) }),
	}
	s.byStatus = people.Index("status",
		func(p person) key { return k(p.Account, p.Status, p.Created) })
	s.byCountry = people.Index("country",
		func(p person) key { return k(p.Account, p.Country, p.Created) })
	s.words = kvtable.NewSearch("words", people,
		func(p person) (key, string) { return k(p.Account), p.Text() })
	s.members = kvtable.New("members",
		func(m screens.Member) key { return k(m.Account, m.Person, m.List) },
		kvtable.Options[screens.Member]{Partitioned: true})
	s.byList = s.members.Index("list",
		func(m screens.Member) key { return k(m.Account, m.List, m.Person) })
	return s, errors.Join(people.Prepare(ctx, n), s.members.Prepare(ctx, n))
}

func (s *kvScreens) LoadScreens(ctx context.Context, d screens.Data) error {
	_, err := s.people.Load(ctx, s.node, withoutErrors(d.People))
	if err == nil {
		_, err = s.members.Load(ctx, s.node, withoutErrors(d.Members))
	}
	return err
}

func withoutErrors[T any](rows []T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, row := range rows {
			if !yield(row, nil) {
				return
			}
		}
	}
}

func (s *kvScreens) ListScreen(ctx context.Context, f screens.Form) (screens.Result, error) {
	sel, r := s.selection(f), s.node.Reader(ctx)
	q := kvtable.Query{Skip: f.Page * screens.PerPage, Limit: screens.PerPage,
		Reverse: f.Descending}
	if f.NoTotal {
		page, err := sel.List(r, q)
		return screens.Result{Rows: page.Items}, err
	}
	page, total, err := sel.ListWithTotal(r, q)
	return screens.Result{Rows: page.Items, Total: total}, err
}

func (s *kvScreens) selection(f screens.Form) kvtable.Selection[screens.Person] {
	account := kvtable.K(screens.Tenant)
	sel := s.people.In(account)
	if index := s.orders[f.Order]; index != nil {
		sel = sel.OrderBy(index, account)
	} else {
		sel = sel.SortBy(func(p screens.Person) kvtable.Key { return kvtable.K(p.Score) })
	}
	if f.Words != "" {
		sel = sel.And(s.words.Match(account, f.Words))
	}
	if f.Status != "" {
		sel = sel.And(s.byStatus.In(kvtable.K(screens.Tenant, f.Status)))
	}
	if f.Country != "" {
		sel = sel.And(s.byCountry.In(kvtable.K(screens.Tenant, f.Country)))
	}
	if f.List != 0 {
		listed := s.byList.In(kvtable.K(screens.Tenant, f.List))
		sel = sel.And(kvtable.Via(listed, s.people, account))
	}
	if f.City != "" {
		sel = sel.Where(func(p screens.Person) bool { return p.City == f.City })
	}
	return sel
}
