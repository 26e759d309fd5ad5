package main

import (
	"net"
	"net/http"
	"time"

	"github.com/go-chi/httprate"

	"github.com/hessonite/kv/contrib/kvhttprate"
)

// withHTTPRate allows a client five requests in a minute, at all hosts together.
func withHTTPRate(h host, handler http.Handler) http.Handler {
	counter := httprate.WithLimitCounter(kvhttprate.New(h.Node(), "api"))
	handler = httprate.LimitBy(5, time.Minute, client, counter)(handler)
	return handler
}

// client tells clients apart by their addresses. Behind a proxy, use the one that it reports.
func client(r *http.Request) (string, error) {
	ip, _, err := net.SplitHostPort(r.RemoteAddr)
	return httprate.CanonicalizeIP(ip), err
}
