package adminapi

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp/internal/data"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/reply"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// transferTimeout bounds the transfer of an order, and that of its answer.
const transferTimeout = 30 * time.Second

// Handler serves the requests of kvctl.
type Handler struct {
	node *kv.Node
	log  hclog.Logger
	gate *gate
	name atomic.Pointer[string] // of the cluster, once a survey has told it
}

// NewHandler returns the handler for the operators of a node.
func NewHandler(n *kv.Node, access Access, log hclog.Logger) *Handler {
	return &Handler{node: n, log: log, gate: newGate(access)}
}

// routeFunc serves an operator. It returns an error only if it has written nothing.
type routeFunc func(http.ResponseWriter, *http.Request) error

// Routes returns what the handler serves, by method and path.
func (a *Handler) Routes() map[string]routeFunc {
	return map[string]routeFunc{
		"GET status": a.serveStatus,
		"GET nodes":  a.serveNodes,
		"POST check": a.serveCheck,
		"POST run":   a.serveRun,

		"GET identity": a.serveIdentity,

		"GET groups":  a.serveGroups,
		"GET backup":  a.serveBackup,
		"POST cut":    a.serveCut,
		"GET restore": a.serveRestoreCheck,
		"PUT restore": a.serveRestore,

		"GET data":   a.serveData,
		"POST read":  a.servePages(data.Read),
		"POST watch": a.servePages(data.Watch),
		"POST write": a.serveWrite,
		"GET queues": a.serveQueues,
		"POST job":   a.servePages(data.Job),

		"POST tables": a.serveTables,
	}
}

// Serves implements admin.Router.
func (a *Handler) Serves(name string) bool {
	for route := range a.Routes() {
		if _, path, _ := strings.Cut(route, " "); path == name {
			return true
		}
	}
	return false
}

func (a *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(admin.Header, "1")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	name, code := r.Method+" "+routeName(r.URL.Path), http.StatusUnauthorized
	route := a.Routes()[name]
	mayWrite, err := a.gate.admit(r)
	if err == nil && route != nil && !mayWrite && !onlyReads(name) {
		code = http.StatusForbidden
		err = admin.Errorf(admin.Denied, "access denied: this token admits only reading")
	}
	if err != nil {
		if refused, due := a.gate.countRefusal(); due {
			a.logger(r).Warn("refused an admin request", "reason", err, "total", refused)
		}
		w.Header().Set("WWW-Authenticate", "Bearer")
		respond(w, r, code, err)
		return
	}
	if route == nil {
		respond(w, r, http.StatusNotFound, admin.Errorf(admin.Failed,
			"this release does not serve %.20s %.200q", r.Method, r.URL.Path))
		return
	}
	// These fail behind middleware that hides the connection. The server's time-outs stay then.
	control := http.NewResponseController(w)
	_, _ = control.SetReadDeadline(time.Time{}), control.SetWriteDeadline(time.Time{})
	if err := route(w, r); err != nil {
		// Not 5xx: a proxy may repeat the request after that.
		respond(w, r, http.StatusConflict, classify(err))
	}
}

func routeName(path string) string {
	path = "/" + path // StripPrefix may have taken the slash
	if i := strings.LastIndex(path, admin.Prefix); i >= 0 {
		return path[i+len(admin.Prefix):]
	}
	return ""
}

func respond(w http.ResponseWriter, r *http.Request, code int, body any) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(transferTimeout))
	reply.JSON(w, r, code, body)
}

// logger returns a logger that names the caller.
func (a *Handler) logger(r *http.Request) hclog.Logger {
	if cert := verifiedCertificate(r); cert != nil {
		return a.log.With("from", r.RemoteAddr, "certificate", cert.Subject.String())
	}
	return a.log.With("from", r.RemoteAddr)
}

// nodes returns the nodes that take orders here.
func (a *Handler) nodes(r *http.Request) []*kv.Node {
	if h := admin.HostOf(r.Context()); h != nil {
		return h.Nodes()
	}
	return []*kv.Node{a.node}
}

func (a *Handler) nodeIDs(r *http.Request) (ids []string) {
	for _, n := range a.nodes(r) {
		ids = append(ids, n.Status().ID)
	}
	return ids
}

func (a *Handler) nodeNamed(r *http.Request, id string) (*kv.Node, error) {
	for _, n := range a.nodes(r) {
		if n.Status().ID == id {
			return n, nil
		}
	}
	return nil, admin.Errorf(admin.Elsewhere, "it runs %s", idList(a.nodeIDs(r)))
}

func (a *Handler) serveNodes(w http.ResponseWriter, r *http.Request) error {
	respond(w, r, http.StatusOK, a.nodeIDs(r))
	return nil
}

// classify classifies an error, and words its advice for somebody with a command line.
func classify(err error) *admin.Error {
	e := &admin.Error{Kind: admin.KindOf(err), Message: err.Error()}
	op, isOp := errors.AsType[*kv.OpError](err)
	if isOp {
		e.Message = strings.Replace(e.Message, op.Hint, words.HintForKvctl(op.Hint), 1)
	}
	switch {
	case e.Kind != "":
	case errors.Is(err, kv.ErrUnconfirmed):
		e.Kind = admin.Unknown
	case isOp && op.Heals, errors.Is(err, cluster.ErrAlive),
		errors.Is(err, cluster.ErrStaleCommand), errors.Is(err, cluster.ErrFeatureLevel):
		e.Kind = admin.Passing
	default:
		e.Kind = admin.Failed
	}
	return e
}

// idList returns IDs for use within a sentence.
func idList[S ~string](ids []S) string {
	if len(ids) == 0 {
		return "none"
	}
	shown := make([]string, len(ids))
	for i, id := range ids {
		shown[i] = words.PlainName(string(id))
	}
	return strings.Join(shown, ", ")
}

func (a *Handler) serveStatus(w http.ResponseWriter, r *http.Request) error {
	report, err := diagnose.SurveyForOperator(r.Context(), a.node)
	if err == nil {
		respond(w, r, http.StatusOK, report)
	}
	return err
}
