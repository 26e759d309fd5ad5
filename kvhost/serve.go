package kvhost

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvhttp"
)

// These times are not stretched.
const (
	drainTimeout = 10 * time.Second
	// cutOffTimeout is for handlers whose contexts and connections have ended.
	cutOffTimeout = time.Second
	// farewell lets the handler of a WebSocket send its last frame after its context has ended.
	farewell      = 100 * time.Millisecond
	headerTimeout = 10 * time.Second
	// idleTimeout outlasts the 600 s for which Google's load balancers keep a connection. If the
	// server closed it first, a request that crosses the close would fail.
	idleTimeout = 620 * time.Second
)

// Serve returns a part that answers plain HTTP at an address, such as ":8080". From Open on, it
// serves the probes /livez and /readyz, and the requests of kvctl, which lie below /admin/v1/.
// All other requests, also those below /admin/, go to the handler that routes returns. They get
// 503 until all parts are prepared. routes is called once, at that time. For the status pages, use
// [ServeOperators], which answers them before that too.
//
// Customers reach this address. So the probes show no error messages there, and kvctl needs a token
// of admin. Without one it is refused, even if it has the cluster's secret. admin.ClientCertificate
// admits nobody without TLS: mount Host.Admin in a server of your own for that.
//
// If routes is nil or returns nil, other requests get 404. http.DefaultServeMux is refused with
// kv.ErrInvalid, because Badger publishes the internals of the process there. In case routes wraps
// it, any path that ends in /debug/vars gets 404.
//
// Host.Close first lets /readyz fail. If that probe was asked in the last 15 s, and most peers go on
// running, the host serves for another 6.5 s, so that a load balancer can turn to the others.
//
// Then it stops listening. The contexts of event streams that answer a GET end, and so do those of
// WebSockets. Connections that are idle or hijacked close. Other requests that have begun get 10 s,
// after which their contexts end and their connections close.
//
// A host that nobody probes, a single host, and hosts that stop together do not wait for a load
// balancer. HAProxy's default checks need 6 s to notice a stop. If your balancer needs longer,
// shorten its checks, or take the host out of it first.
//
// Serve allows 10 s for the head of a request, and sets no limit on the rest. For such limits and
// for TLS, put a proxy before it. An idle connection stays open for 620 s, which is longer than
// Google's load balancers keep theirs. A handler's panic goes to the host's log.
func Serve(addr string, admin kvhttp.AdminOptions, routes func(*kv.Node) http.Handler) kv.Part {
	return newServePart(addr, admin, routes)
}

func newServePart(
	addr string, admin kvhttp.AdminOptions, routes func(*kv.Node) http.Handler,
) *servePart {
	p := &servePart{addr: addr, admin: admin, routes: routes}
	private.Of(p).Listens = true
	return p
}

// servePart is the declaration of a server. It does not change, so any number of hosts may have it.
type servePart struct {
	//lint:ignore U1000 package private reaches it through its methods
	private.Part[hook.Traits]

	addr   string
	admin  kvhttp.AdminOptions
	routes func(*kv.Node) http.Handler
	status func(*kv.Node) http.Handler // nil unless ServeOperators has made the part
}

// Prepare implements kv.Part. A host does not call it.
func (*servePart) Prepare(context.Context, *kv.Node) error {
	return invalid("the part of Serve works only if it is in the list of a host's parts itself")
}

// httpServer implements server.
type httpServer struct {
	part     *servePart
	host     *Host
	http     http.Server
	conns    *connSet
	accepts  *wait.Job
	handlers *wait.Tasks

	endStreams context.CancelFunc

	health, admin http.Handler
	status        http.Handler // may be nil
	isOrder       func(path string) bool
	routes        http.Handler // set before open
	open          atomic.Bool
}

func (p *servePart) listen(h *Host) (server, error) {
	if p.addr == "" { // that would be any port on all interfaces
		return nil, invalid("Serve has no address")
	}
	l, err := net.Listen("tcp", p.addr)
	if err != nil {
		return nil, fmt.Errorf("serve HTTP: %w", err)
	}
	if p.admin.ClientCertificate != nil {
		h.cfg.Logger.Warn("Serve has no TLS, so AdminOptions.ClientCertificate admits nobody there")
	}
	orders := kvhttp.Admin(h.node, p.admin) // without the host's secrets
	s := &httpServer{part: p, host: h, handlers: wait.NewTasks(), health: public(h.Health()),
		admin: h.asHost(orders), isOrder: orders.(admin.Router).Serves}
	if p.status != nil {
		s.status = p.status(h.node)
	}
	streams, endStreams := context.WithCancel(s.handlers.Context())
	s.http.Handler, s.endStreams = endingStreams(streams, s), endStreams
	s.conns = newConnSet(l)
	s.http.ConnState = s.conns.note
	if h.cfg.Logger.IsError() { // otherwise a panic still reaches the standard logger
		s.http.ErrorLog = log.New(serverLog{h.cfg.Logger}, "", 0)
	}
	s.http.ReadHeaderTimeout, s.http.IdleTimeout = headerTimeout, idleTimeout
	s.http.BaseContext = func(net.Listener) context.Context { return s.handlers.Context() }
	s.accepts = wait.Start(func() error {
		if err := s.http.Serve(s.conns); !errors.Is(err, http.ErrServerClosed) {
			h.failPart(&partError{what: "a server has ended", cause: err, vital: true})
		}
		return nil
	})
	return s, nil
}

// serverLog takes the lines of net/http, such as a handler's panic with its stack. They may quote a
// client, so they go into a value, which loggers escape.
type serverLog struct{ to hclog.Logger }

func (l serverLog) Write(line []byte) (int, error) {
	l.to.Error("the HTTP server reports an error", "error", strings.TrimSpace(string(line)))
	return len(line), nil
}

// public keeps error messages out of the answers of the probes.
func public(probes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		probes.ServeHTTP(w, r.WithContext(admin.Public(r.Context())))
	})
}

func (s *httpServer) admitsOperators() bool {
	return admin.Admits(s.part.admin.Token) || admin.Admits(s.part.admin.ReadToken)
}

func (s *httpServer) makeRoutes() error {
	if s.part.routes != nil {
		s.routes = s.part.routes(s.host.node)
	}
	switch s.routes {
	case nil:
		s.routes = http.NotFoundHandler()
	case http.DefaultServeMux:
		return invalid("the routes of Serve are http.DefaultServeMux, on which libraries publish " +
			"internals such as /debug/vars; use http.NewServeMux")
	}
	return nil
}

func (s *httpServer) admitClients() {
	s.open.Store(true)
	s.host.cfg.Logger.Info("serving HTTP", "address", s.part.addr)
}

func (s *httpServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.host.parts.closing.Load() {
		// A client that kept its connection would not ask the balancer again, and its next request
		// might cross the close.
		w.Header().Set("Connection", "close")
	}
	err := s.handlers.Do(func() error {
		s.handlerFor(r).ServeHTTP(w, r)
		return nil
	})
	if err != nil {
		unavailable(w, r)
	}
}

func (s *httpServer) handlerFor(r *http.Request) http.Handler {
	switch path := r.URL.Path; {
	case path == "/livez":
		return s.health
	case path == "/readyz":
		s.host.parts.noteProbe()
		return s.health
	case s.isForKvctl(r):
		return s.admin
	case s.status != nil && isStatusPath(path):
		return s.status
	case strings.HasSuffix(path, "/debug/vars"): // routes may lead to http.DefaultServeMux
		return http.HandlerFunc(notPublished)
	case s.open.Load():
		return s.routes
	}
	return http.HandlerFunc(unavailable)
}

// isForKvctl leaves the service its own paths below /admin/v1/. A request that kvctl has marked
// gets an answer that kvctl understands, even if that is a refusal.
func (s *httpServer) isForKvctl(r *http.Request) bool {
	route, below := strings.CutPrefix(r.URL.Path, "/admin"+admin.Prefix)
	return below && (r.Header.Get(admin.Header) != "" || s.admitsOperators() && s.isOrder(route))
}

func notPublished(w http.ResponseWriter, _ *http.Request) {
	http.Error(w, "/debug/vars is not served at this address", http.StatusNotFound)
}

func unavailable(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Retry-After", "1")
	http.Error(w, "the service is not ready", http.StatusServiceUnavailable)
}

func (s *httpServer) drain() {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	finished := wait.Start(func() error { return s.http.Shutdown(ctx) })
	// Once the port is closed, the server begins no further request on any connection. So none is
	// lost with a connection that is still new.
	_ = s.accepts.Err()
	s.conns.closeAll(http.StateNew)
	s.endStreams()
	if len(s.conns.in(http.StateHijacked)) > 0 {
		time.Sleep(farewell)
		s.conns.closeAll(http.StateHijacked)
	}
	if err := finished.Err(); err != nil {
		s.host.cfg.Logger.Warn("requests are cut off, because the host closes",
			"address", s.part.addr, "error", err)
		_ = s.http.Close() // the listener is closed already
	}
	// Shutdown does not wait for handlers that have taken their connections over, and one of the
	// last requests may have done so.
	s.handlers.Cancel()
	s.conns.closeAll(http.StateHijacked)
	wait.Start(func() error { s.handlers.Wait(); return nil }).Ends(cutOffTimeout)
}
