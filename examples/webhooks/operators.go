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

	mux := http.NewServeMux()
	mux.Handle("/{$}", http.RedirectHandler("status/cluster", http.StatusFound))
	mux.Handle("/status/", login(password, http.StripPrefix("/status", kvhttp.Status(n))))
	mux.Handle("/jobs", login(password, kvhttp.Jobs(n, kvhttp.JobsOptions{})))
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

// login admits any user who knows the password. It compares hashes, so that the time of its answer
// tells nothing of the password.
func login(password string, next http.Handler) http.Handler {
	want := sha256.Sum256([]byte(password))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, given, _ := r.BasicAuth()
		if got := sha256.Sum256([]byte(given)); subtle.ConstantTimeCompare(got[:], want[:]) != 1 {
			w.Header().Set("WWW-Authenticate", `Basic realm="webhooks", charset="UTF-8"`)
			http.Error(w, "log in with the operators' password", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}
