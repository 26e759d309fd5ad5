package main

import (
	"net/http"
	"time"

	"github.com/ulule/limiter/v3"
	"github.com/ulule/limiter/v3/drivers/middleware/stdlib"

	"github.com/hessonite/kv/contrib/kvlimiter"
)

// withLimiter allows a client five requests in a minute, at all hosts together.
func withLimiter(h host, handler http.Handler) http.Handler {
	rate := limiter.Rate{Limit: 5, Period: time.Minute}
	limits := stdlib.NewMiddleware(limiter.New(kvlimiter.New(h.Node(), "api"), rate))
	handler = limits.Handler(handler)

	limits.OnError = func(w http.ResponseWriter, _ *http.Request, _ error) { // the default panics
		http.Error(w, "try again later", http.StatusServiceUnavailable)
	}
	return handler
}
