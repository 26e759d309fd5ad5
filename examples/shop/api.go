package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/shop/store"
)

const (
	requestTimeout = 20 * time.Second // longer than a failover: clients see a pause, no error
	maxBody        = 4096
	maxPage        = 1000
)

var errInput = errors.New("bad request")

// api serves the shop. It asks nobody for a password, as a real shop would.
func api(s store.Store) *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle("PUT /customers/{id}", write(s.AddCustomer))
	mux.Handle("PUT /customers/{id}/email", write(s.SetEmail))
	mux.Handle("PUT /products/{id}", write(s.AddProduct))
	mux.Handle("PUT /orders/{id}", write(s.Order))
	mux.Handle("PUT /transfers/{id}", write(s.Transfer))
	mux.Handle("GET /customers", list[store.Customer](s, store.Customers))
	mux.Handle("GET /products", list[store.Product](s, store.Products))
	mux.Handle("GET /orders", list[store.Order](s, store.Orders))
	mux.Handle("GET /transfers", list[store.Transfer](s, store.Transfers))
	mux.Handle("GET /report", request(func(r *http.Request) (any, error) {
		return s.Report(r.Context())
	}))
	return mux
}

// write passes the ID and the body of a request to the store, and answers with the body.
func write[T interface{ Valid() bool }](do func(context.Context, string, T) error) request {
	return func(r *http.Request) (any, error) {
		var v T
		if err := json.NewDecoder(r.Body).Decode(&v); err != nil {
			return nil, fmt.Errorf("%w: %w", errInput, err)
		}
		if !v.Valid() {
			return nil, fmt.Errorf("%w: a field of %+v is missing or out of range", errInput, v)
		}
		return v, do(r.Context(), r.PathValue("id"), v)
	}
}

func list[T any](s store.Store, prefix string) request {
	return func(r *http.Request) (any, error) {
		limit, err := strconv.Atoi(cmp.Or(r.FormValue("limit"), "100"))
		if err != nil || limit < 1 || limit > maxPage {
			return nil, fmt.Errorf("%w: limit must be 1 to %d", errInput, maxPage)
		}
		return store.Page[T](r.Context(), s, prefix, r.FormValue("after"), limit)
	}
}

// request is a handler whose time is limited, and whose error decides the status code.
type request func(*http.Request) (any, error)

func (f request) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	r = r.WithContext(ctx)
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	answer, err := f(r)
	if err != nil {
		http.Error(w, err.Error(), statusCode(err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // an error means that the client has gone
}

func statusCode(err error) int {
	switch {
	case errors.Is(err, kv.ErrUnconfirmed): // first: it comes together with others
		return http.StatusGatewayTimeout // it has happened wholly or not at all
	case errors.Is(err, errInput), errors.Is(err, kv.ErrTooLarge), errors.Is(err, kv.ErrInvalid):
		return http.StatusBadRequest
	case errors.Is(err, kv.ErrNotFound):
		return http.StatusNotFound
	case errors.Is(err, store.ErrExists):
		return http.StatusConflict
	case errors.Is(err, store.ErrNotEnough):
		return http.StatusUnprocessableEntity
	}
	return http.StatusServiceUnavailable // nothing has happened
}
