// Threehosts is a small service that embeds a node of a replicated store. The same program runs
// on each of three hosts, at the first start and at every other:
//
//	threehosts -id n1 -peers n1=10.0.0.1:7001,n2=10.0.0.2:7001,n3=10.0.0.3:7001 -dir data
//
// The data is on disk, and the service goes on when one of the three hosts is down. Clients read
// and write keys over HTTP, at any node; /status/ shows what the node is doing. All hosts get the
// same HESSONITE_SECRET, with which kvctl can also operate the cluster at that address. If
// KVCTL_TOKEN is set, kvctl needs that instead. docs/running.md starts three of them.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/transport"
)

const (
	maxValue       = 1 << 20         // bytes that a client may store under a key
	requestTimeout = 5 * time.Second // longer than a failover: clients see a pause, no error
	endTimeout     = 5 * time.Second // for the requests under way
)

type config struct {
	cluster, id, peers, listen, dir, http, tls string

	advertise, zone   string
	spread            bool
	copies, minInSync int
	splitFloor        int64
	goneAfter         time.Duration
}

func main() {
	var c config
	flag.StringVar(&c.id, "id", "", "this node, by its ID in -peers")
	flag.StringVar(&c.peers, "peers", "", "all three nodes: n1=HOST:PORT,n2=HOST:PORT,n3=HOST:PORT")
	flag.StringVar(&c.listen, "listen", "", "where to accept other nodes (default: by -peers)")
	flag.StringVar(&c.cluster, "cluster", "orders", "name of the cluster")
	flag.StringVar(&c.dir, "dir", "", "directory for this node's data")
	flag.StringVar(&c.http, "http", "127.0.0.1:8001", "address for clients")
	flag.StringVar(&c.tls, "tls", "", "directory with ca.pem, ID.pem and ID.key, not a secret")
	flag.StringVar(&c.advertise, "advertise", "", "HOST:PORT of a further host, not in -peers")
	flag.StringVar(&c.zone, "zone", "", "name of the hosts that may fail together with this one")
	flag.BoolVar(&c.spread, "spread", false, "in a new cluster, let every host lead its share")
	flag.IntVar(&c.copies, "copies", 0, "in a new cluster, copies of each entry (default 3)")
	flag.IntVar(&c.minInSync, "min-in-sync", 0, "copies that a write needs (default 2)")
	flag.Int64Var(&c.splitFloor, "split-floor", 0, "fewest bytes after a split (default 16 MiB)")
	flag.DurationVar(&c.goneAfter, "gone-after", 0, "until a silent host is replaced (default 10m)")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	if err := run(ctx, c); err != nil {
		fmt.Fprintln(os.Stderr, "threehosts:", err)
		os.Exit(1)
	}
}

// run is the service, until ctx ends.
func run(ctx context.Context, c config) error {
	h, err := kvhost.Open(ctx, kvhost.Recommended(c.tuned(kvhost.Options{
		Cluster: c.cluster, ID: c.id, Dir: c.dir, Peers: strings.Split(c.peers, ","),
		Listen: c.listen, TLSFiles: c.tlsFiles(), Log: slog.Default(),
	})))
	if err != nil {
		return err
	}
	defer h.Close() // a primary hands over first
	return serve(ctx, h, c.http)
}

// tuned adds the options that a first cluster can do without.
func (c config) tuned(o kvhost.Options) kvhost.Options {
	o.Advertise = c.advertise
	o.Zone = c.zone
	o.GoneAfter = c.goneAfter
	o.Spread = c.spread
	o.Copies = c.copies
	o.SplitFloor = c.splitFloor
	o.Node.MinInSync = c.minInSync
	if host, _, _ := net.SplitHostPort(c.http); host != "" && !net.ParseIP(host).IsUnspecified() {
		o.Node.StatusURL = "http://" + c.http + "/status/"
	}
	return o
}

func (c config) tlsFiles() transport.TLSFiles {
	if c.tls == "" {
		return transport.TLSFiles{}
	}
	return transport.TLSFiles{
		CAFile:   filepath.Join(c.tls, "ca.pem"),
		CertFile: filepath.Join(c.tls, c.id+".pem"),
		KeyFile:  filepath.Join(c.tls, c.id+".key"),
	}
}

// serve answers clients until ctx ends.
func serve(ctx context.Context, h *kvhost.Host, addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	mux := handler(h.Node(), h.Health())
	mux.Handle("/admin/", h.Admin(kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")}))
	server := &http.Server{
		Handler:      mux,
		ReadTimeout:  10 * time.Second,
		WriteTimeout: 30 * time.Second,
		IdleTimeout:  time.Minute,
	}
	defer server.Close()
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }() // the status page shows how the start goes

	if err := h.Ready(ctx); err == nil {
		slog.Info("ready", "id", h.Node().Status().ID, "http", l.Addr())
	} else if ctx.Err() == nil { // it runs on, because the operator needs the pages and kvctl now
		slog.Error("an operator is needed", "error", err)
	}

	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
	defer cancel()
	return server.Shutdown(end) // waits for the requests that are under way
}

// handler serves the keys to clients, and pages to operators. It asks nobody for a password: a real
// service authenticates its clients, and serves pages and /admin/ at an address of their own.
func handler(n *kv.Node, health http.Handler) *http.ServeMux {
	s, mux := store{n}, http.NewServeMux()
	mux.Handle("GET /kv/{key}", request(s.get))
	mux.Handle("PUT /kv/{key}", request(s.put))
	mux.Handle("DELETE /kv/{key}", request(s.delete))
	mux.Handle("/status/", http.StripPrefix("/status", kvhttp.Status(n)))
	mux.Handle("/livez", health)
	mux.Handle("/readyz", health)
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
