package main

import (
	"crypto/sha256"
	"crypto/subtle"
	"net/http"
	"os"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvprom"
)

// operators serves what clients must not reach. The probes and the metrics show no data, and need
// no login. kvctl has its own token.
func operators(h *kvhost.Host, password string) http.Handler {
	n, metrics := h.Node(), prometheus.NewRegistry()
	metrics.MustRegister(kvprom.NewHost(h.Nodes), kvprom.NewQueues(n, outbox, chores),
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))

	isOperator := knows(password)
	mux := http.NewServeMux()
	mux.Handle("/{$}", http.RedirectHandler("status/cluster", http.StatusFound))
	mux.Handle("/status/", login(isOperator, http.StripPrefix("/status", kvhttp.Status(n))))
	mux.Handle("/jobs", login(isOperator, kvhttp.Jobs(n, kvhttp.JobsOptions{Admit: isOperator})))
	mux.Handle("/metrics", promhttp.HandlerFor(metrics, promhttp.HandlerOpts{}))
	mux.Handle("/livez", h.Health())
	mux.Handle("/readyz", h.Health())
	mux.Handle("/admin/", admin(h))
	return mux
}

// admin serves kvctl. Without a token, it refuses all requests.
func admin(h *kvhost.Host) http.Handler {
	return h.Admin(kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")})
}

// knows admits any user who knows the password. It compares hashes, so that the time of its answer
// tells nothing of the password.
func knows(password string) func(*http.Request) bool {
	want := sha256.Sum256([]byte(password))
	return func(r *http.Request) bool {
		_, given, _ := r.BasicAuth()
		got := sha256.Sum256([]byte(given))
		return subtle.ConstantTimeCompare(got[:], want[:]) == 1
	}
}

// login makes the browser of anybody but an operator ask for the password.
func login(isOperator func(*http.Request) bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isOperator(r) {
			w.Header().Set("WWW-Authenticate", `Basic realm="webhooks", charset="UTF-8"`)
			http.Error(w, "log in with the operators' password", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}
