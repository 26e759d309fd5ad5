package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvprom"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// serveWeb serves the status page, health checks and metrics until ctx ends.
func (s *server) serveWeb(ctx context.Context) error {
	web := &http.Server{Handler: s.pages, ReadHeaderTimeout: 5 * time.Second,
		WriteTimeout: time.Minute, IdleTimeout: time.Minute}
	done := make(chan error, 1)
	go func() { done <- web.Serve(s.web) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if err := web.Shutdown(end); err != nil {
		web.Close()
	}
	<-done
	return nil
}

// makePages is what -http serves. Only /admin/ needs the token: the rest only reads, and shows no
// key and no value.
func (s *server) makePages(n *kv.Node) http.Handler {
	reg := prometheus.NewRegistry()
	reg.MustRegister(kvprom.New(n), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	health := kvhttp.Health(n)
	mux := http.NewServeMux()
	mux.Handle("/status/", http.StripPrefix("/status", kvhttp.Status(n)))
	mux.Handle("/admin/", kvhttp.Admin(n, kvhttp.AdminOptions{Token: s.cfg.token, Logger: s.log}))
	mux.Handle("/livez", health)
	mux.Handle("/readyz", s.readyUntilTheEnd(health))
	mux.Handle("/metrics",
		promhttp.HandlerFor(reg, promhttp.HandlerOpts{ErrorHandling: promhttp.HTTPErrorOnError}))
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = io.WriteString(w, `<!doctype html><meta charset="utf-8"><title>redisserver</title>`+
			`<ul><li><a href="status/">status</a><li><a href="metrics">metrics</a>`+
			`<li><a href="livez">livez</a><li><a href="readyz">readyz</a></ul>`)
	})
	return mux
}

// statusURL is where the pages of other servers link to.
func (s *server) statusURL() string {
	if s.web == nil {
		return ""
	}
	u := url.URL{Scheme: "http", Host: s.web.Addr().String(), Path: "/status/"}
	if unspecified(u.Host) {
		u.Host = net.JoinHostPort(host(s.address), port(u.Host))
	}
	if s.cfg.tlsCert != "" {
		u.Scheme = "https"
	}
	return u.String()
}

// readyUntilTheEnd lets a balancer send new clients elsewhere as soon as this server is told to
// end.
func (s *server) readyUntilTheEnd(ready http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.ending.Load() {
			http.Error(w, "the server is told to end", http.StatusServiceUnavailable)
			return
		}
		ready.ServeHTTP(w, r)
	})
}
