package main

import (
	"cmp"
	"net/http"
	"strconv"

	"github.com/hessonite/kv/kvtable"
)

// Screen is one page of a list, with the number of records on all pages.
type Screen struct {
	kvtable.Page[Delivery]
	Total int
}

// orders has the indexes by which a client may sort. OrderBy refuses the nil of any other name.
var orders = map[string]*kvtable.Index[Delivery]{
	"made":   deliveriesByTime,
	"status": deliveriesByStatus,
}

// deliveryScreen lists a tenant's deliveries. Each filter is optional, and all of it is one query.
func (s Service) deliveryScreen(r *http.Request) (any, error) {
	reader := s.n.Reader(r.Context())
	t, err := tenantsByName.Get(reader, k(r.PathValue("tenant")))
	if err != nil {
		return nil, err
	}
	sel := deliveries.In(k(t.ID))
	if sort := cmp.Or(r.FormValue("sort"), "made"); sort == "tries" { // it has no index
		sel = sel.SortBy(func(d Delivery) key { return k(d.Tries) })
	} else {
		sel = sel.OrderBy(orders[sort], k(t.ID))
	}
	if words := r.FormValue("words"); words != "" {
		sel = sel.And(deliveryWords.Match(k(t.ID), words))
	}
	if status := r.FormValue("status"); status != "" {
		sel = sel.And(deliveriesByStatus.In(k(t.ID, status)))
	}
	if endpoint := r.FormValue("endpoint"); endpoint != "" {
		sel = sel.Where(func(d Delivery) bool { return d.Endpoint == endpoint })
	}
	q := paged(r, key{})
	q.Limit, q.Reverse = cmp.Or(q.Limit, 20), r.FormValue("desc") != ""
	number, _ := strconv.ParseUint(r.FormValue("page"), 10, 16) // from 0
	q.Skip = int(number) * q.Limit
	page, total, err := sel.ListWithTotal(reader, q)
	return Screen{page, total}, err
}
