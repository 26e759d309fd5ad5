package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
)

// maxValue is small, because the values of all requests under way must fit into the pod's memory.
const maxValue = 64 << 10

// handler serves keys, probes and the status page. A real service authenticates its clients.
func handler(h *kvhost.Host) http.Handler {
	s, mux := store{h.Node()}, http.NewServeMux()
	mux.Handle("GET /kv/{key}", request(s.get))
	mux.Handle("PUT /kv/{key}", request(s.put))
	mux.Handle("DELETE /kv/{key}", request(s.delete))
	mux.Handle("/status/", http.StripPrefix("/status", kvhttp.Status(h.Node())))
	mux.Handle("/livez", h.Health())
	mux.Handle("/readyz", h.Health())
	return mux
}

type store struct{ node *kv.Node }

func (s store) get(ctx context.Context, w http.ResponseWriter, r *http.Request) error {
	value, err := s.node.Get(ctx, []byte(r.PathValue("key")))
	if err != nil {
		return err
	}
	// A browser must not take what a client has stored for a page of this service.
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	_, _ = w.Write(value) // an error means that the client has gone
	return nil
}

func (s store) put(ctx context.Context, w http.ResponseWriter, r *http.Request) error {
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxValue))
	if err != nil {
		return fmt.Errorf("%w: %w", errBody, err)
	}
	return s.node.Set(ctx, []byte(r.PathValue("key")), value)
}

func (s store) delete(ctx context.Context, _ http.ResponseWriter, r *http.Request) error {
	return s.node.Delete(ctx, []byte(r.PathValue("key")))
}

// request is a handler whose time is limited, and whose error decides the status code.
type request func(context.Context, http.ResponseWriter, *http.Request) error

func (f request) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	if err := f(ctx, w, r); err != nil {
		http.Error(w, err.Error(), statusCode(err))
	}
}

var errBody = errors.New("cannot read the value")

func statusCode(err error) int {
	var tooLong *http.MaxBytesError
	switch {
	case errors.Is(err, kv.ErrUnconfirmed): // first: it comes together with others
		return http.StatusGatewayTimeout // the write may have happened
	case errors.Is(err, kv.ErrNotFound):
		return http.StatusNotFound
	case errors.Is(err, kv.ErrTooLarge), errors.As(err, &tooLong):
		return http.StatusRequestEntityTooLarge
	case errors.Is(err, errBody):
		return http.StatusBadRequest
	case errors.Is(err, kv.ErrFull):
		return http.StatusInsufficientStorage
	}
	return http.StatusServiceUnavailable // nothing has happened: the client may try again
}
