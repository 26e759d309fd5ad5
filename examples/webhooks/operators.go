package main

import (
	"crypto/sha256"
	"crypto/subtle"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvprom"
)

// operators returns the routes that clients must not reach. The metrics show no data, and need no
// login.
func operators(password string, metrics *prometheus.Registry) func(*kv.Node) http.Handler {
	return func(n *kv.Node) http.Handler {
		isOperator := knows(password)
		jobs := kvhttp.Jobs(n, kvhttp.JobsOptions{Admit: isOperator})
		mux := http.NewServeMux()
		mux.Handle("/{$}", http.RedirectHandler("status/cluster", http.StatusFound))
		mux.Handle("/status/", login(isOperator, http.StripPrefix("/status", kvhttp.Status(n))))
		mux.Handle("/jobs", login(isOperator, jobs))
		mux.Handle("/metrics", promhttp.HandlerFor(metrics, promhttp.HandlerOpts{}))
		return mux
	}
}

// measure adds the metrics of a host, and of its process.
func measure(metrics *prometheus.Registry, h *kvhost.Host) {
	metrics.MustRegister(kvprom.NewHost(h.Nodes), kvprom.NewQueues(h.Node(), outbox, chores),
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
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
