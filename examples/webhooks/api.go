package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

const (
	requestTimeout = 20 * time.Second // longer than a failover: clients see a pause, no error
	maxBody        = 256 << 10
)

// api serves the requests that README.md lists. It asks nobody for a password, as a real service
// would.
func (s Service) api() *http.ServeMux {
	mux := http.NewServeMux()
	handle := func(pattern string, f request) { mux.Handle(pattern, f) }
	handle("GET /tenants", func(r *http.Request) (any, error) {
		return tenantsByName.List(s.n.Reader(r.Context()), paged(r, key{}))
	})
	handle("PUT /tenants/{tenant}", func(r *http.Request) (any, error) {
		return s.AddTenant(r.Context(), r.PathValue("tenant"))
	})
	handle("DELETE /tenants/{tenant}", func(r *http.Request) (any, error) {
		return "deleted", s.DeleteTenant(r.Context(), r.PathValue("tenant"))
	})
	handle("PUT /tenants/{tenant}/endpoints/{id}", func(r *http.Request) (any, error) {
		e := Endpoint{Status: "active"}
		if err := decode(r, &e); err != nil {
			return nil, err
		}
		e.ID = r.PathValue("id")
		return "stored", s.PutEndpoint(r.Context(), r.PathValue("tenant"), e)
	})
	handle("PUT /tenants/{tenant}/events/{id}", func(r *http.Request) (any, error) {
		e := Event{ID: r.PathValue("id")}
		if err := decode(r, &e.Body); err != nil {
			return nil, err
		}
		return "queued", s.Publish(r.Context(), r.PathValue("tenant"), e)
	})
	handle("GET /tenants/{tenant}/endpoints", s.listEndpoints)
	handle("GET /tenants/{tenant}/deliveries", s.deliveryScreen)
	handle("GET /tenants/{tenant}/usage", func(r *http.Request) (any, error) {
		return s.Usage(r.Context(), r.PathValue("tenant"))
	})
	mux.HandleFunc("GET /tenants/{tenant}/feed", s.feed)
	handle("GET /dead", s.deadLetters)
	handle("POST /dead/{id}/retry", func(r *http.Request) (any, error) {
		return "queued", s.n.Transact(r.Context(), func(tx *kv.Tx) error {
			return outbox.Retry(tx, r.PathValue("id"))
		})
	})
	return mux
}

// paged makes a query of the parameters limit and after.
func paged(r *http.Request, prefix key) kvtable.Query {
	limit, _ := strconv.Atoi(r.FormValue("limit"))
	return kvtable.Query{Prefix: prefix, Limit: min(limit, 1000), After: r.FormValue("after")}
}

// listEndpoints serves all endpoints of a tenant, or those with the status that a parameter names.
func (s Service) listEndpoints(r *http.Request) (any, error) {
	reader := s.n.Reader(r.Context())
	t, err := tenantsByName.Get(reader, k(r.PathValue("tenant")))
	if err != nil {
		return nil, err
	} else if status := r.FormValue("status"); status != "" {
		return endpointsByStatus.List(reader, paged(r, k(t.ID, status)))
	}
	return endpointsByName.List(reader, paged(r, k(t.ID)))
}

func (s Service) deadLetters(r *http.Request) (any, error) {
	found := []kvqueue.DeadJob[Address]{}
	for j, err := range outbox.Dead(s.n.Reader(r.Context()), r.FormValue("after")) {
		if err != nil || len(found) == 100 {
			return found, err
		}
		found = append(found, j)
	}
	return found, nil
}

// feed sends each change of a tenant's deliveries as a server-sent event. A client that reconnects
// with Last-Event-ID, to any host, misses none.
func (s Service) feed(w http.ResponseWriter, r *http.Request) {
	t, err := tenantsByName.Get(s.n.Reader(r.Context()), k(r.PathValue("tenant")))
	from := kv.Position(r.Header.Get("Last-Event-ID"))
	if err == nil && from == "" {
		from, err = s.n.Position(r.Context(), kv.AllGroups())
	}
	if err != nil {
		http.Error(w, err.Error(), kvhttp.StatusCode(err))
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	out := http.NewResponseController(w)
	_ = out.Flush()
	for c, err := range deliveries.Watch(r.Context(), s.n, k(t.ID), from) {
		if err != nil {
			fmt.Fprintf(w, "event: error\ndata: %q\n\n", err)
		} else {
			data, _ := json.Marshal(c.Value)
			if !c.Deleted {
				fmt.Fprintf(w, "id: %s\ndata: %s\n\n", c.Position, data)
				_ = out.Flush() // if the client is gone, the context ends
			}
		}
	}
}

func decode(r *http.Request, into any) error {
	if err := json.NewDecoder(r.Body).Decode(into); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrInvalid, err)
	}
	return nil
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
		http.Error(w, err.Error(), kvhttp.StatusCode(err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer)
}
