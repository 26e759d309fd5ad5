package kvhttp

import (
	"crypto/x509"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/hook"
)

// AdminOptions say who is an operator. Either Token or ClientCertificate admits a request. With
// neither, Admin refuses all.
type AdminOptions struct {
	// Token is the secret that kvctl sends. Make it long and random: Admin does not limit guesses.
	// The content of a file will do: white space at its ends and a byte-order mark are ignored.
	Token string
	// ClientCertificate reports whether a certificate is an operator's. Admin asks only about
	// certificates that the server has verified (tls.Config.ClientAuth and ClientCAs). Check the
	// name: the same authority may have signed for nodes and clients.
	ClientCertificate func(*x509.Certificate) bool
	// Logger receives each order with its caller and its outcome. Default: the node's logger.
	Logger hclog.Logger
}

// Admin returns the handler that kvctl talks to. An operator can read and destroy all data through
// it. So mount it where only operators reach, and use TLS unless you trust the network:
//
//	mux.Handle("/admin/", kvhttp.Admin(n, kvhttp.AdminOptions{Token: token}))
//
// Any path will do, with or without http.StripPrefix. Admin refuses browsers. It lifts the server's
// time-outs for operators, because an order or a backup may take hours. With package kvhost, use
// Host.Admin.
func Admin(n *kv.Node, o AdminOptions) http.Handler {
	if o.Logger == nil {
		o.Logger = hook.NodeOf(n).Logger()
	}
	return &adminHandler{node: n, log: o.Logger, gate: newAdminGate(o)}
}

// adminTransfer bounds the transfer of an order, and that of its answer.
const adminTransfer = 30 * time.Second

type adminHandler struct {
	node *kv.Node
	log  hclog.Logger
	gate *adminGate
}

// adminRoute serves an operator. It returns an error only if it has written nothing.
type adminRoute func(http.ResponseWriter, *http.Request) error

func (a *adminHandler) routes() map[string]adminRoute {
	return map[string]adminRoute{
		"GET status": a.serveStatus,
		"GET nodes":  a.serveNodes,
		"POST check": a.serveCheck,
		"POST run":   a.serveRun,

		"GET groups":  a.serveGroups,
		"GET backup":  a.serveBackup,
		"GET restore": a.serveRestoreCheck,
		"PUT restore": a.serveRestore,
	}
}

func (a *adminHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(admin.Header, "1")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if err := a.gate.admit(r); err != nil {
		if refused, due := a.gate.countRefusal(); due {
			a.logger(r).Warn("refused an admin request", "reason", err, "total", refused)
		}
		w.Header().Set("WWW-Authenticate", "Bearer")
		adminReply(w, r, http.StatusUnauthorized, err)
		return
	}
	route := a.routes()[r.Method+" "+adminRouteName(r.URL.Path)]
	if route == nil {
		adminReply(w, r, http.StatusNotFound, admin.Errorf(admin.Failed,
			"this release does not serve %.20s %.200q", r.Method, r.URL.Path))
		return
	}
	// These fail behind middleware that hides the connection. The server's time-outs stay then.
	control := http.NewResponseController(w)
	_, _ = control.SetReadDeadline(time.Time{}), control.SetWriteDeadline(time.Time{})
	if err := route(w, r); err != nil {
		// Not 5xx: a proxy may repeat the request after that.
		adminReply(w, r, http.StatusConflict, adminError(err))
	}
}

func adminRouteName(path string) string {
	path = "/" + path // StripPrefix may have taken the slash
	if i := strings.LastIndex(path, admin.Prefix); i >= 0 {
		return path[i+len(admin.Prefix):]
	}
	return ""
}

func adminReply(w http.ResponseWriter, r *http.Request, code int, body any) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(adminTransfer))
	sendJSON(w, r, code, body)
}

// logger returns a logger that names the caller.
func (a *adminHandler) logger(r *http.Request) hclog.Logger {
	if cert := verifiedCertificate(r); cert != nil {
		return a.log.With("from", r.RemoteAddr, "certificate", cert.Subject.String())
	}
	return a.log.With("from", r.RemoteAddr)
}

// nodes returns the nodes that take orders here.
func (a *adminHandler) nodes(r *http.Request) []*kv.Node {
	if h := admin.HostOf(r.Context()); h != nil {
		return h.Nodes()
	}
	return []*kv.Node{a.node}
}

func (a *adminHandler) nodeIDs(r *http.Request) (ids []string) {
	for _, n := range a.nodes(r) {
		ids = append(ids, n.Status().ID)
	}
	return ids
}

func (a *adminHandler) nodeNamed(r *http.Request, id string) (*kv.Node, error) {
	for _, n := range a.nodes(r) {
		if n.Status().ID == id {
			return n, nil
		}
	}
	return nil, admin.Errorf(admin.Elsewhere, "it runs %s", idList(a.nodeIDs(r)))
}

func (a *adminHandler) serveNodes(w http.ResponseWriter, r *http.Request) error {
	adminReply(w, r, http.StatusOK, a.nodeIDs(r))
	return nil
}

// adminError classifies an error, and words its advice for somebody with a command line.
func adminError(err error) *admin.Error {
	e := &admin.Error{Kind: admin.KindOf(err), Message: err.Error()}
	op, isOp := errors.AsType[*kv.OpError](err)
	if isOp {
		e.Message = strings.Replace(e.Message, op.Hint, hintForKvctl(op.Hint), 1)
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

func hintForKvctl(hint string) string {
	return strings.NewReplacer(
		"AssignSlots", "`kvctl assign`", "Detach", "`kvctl detach`", "Failover", "`kvctl failover`",
		"Forget", "`kvctl forget`", "call Join", "run `kvctl join`", "Reset", "`kvctl reset`",
		"Replicate", "`kvctl replicate`", "Status", "`kvctl status`",
		"look at the view", "run `kvctl status`", "cancel its context", "interrupt it",
		"Adopt", "-adopt", "Force", "-force", "GroupName", "-name",
	).Replace(hint)
}

// idList returns IDs for use within a sentence.
func idList[S ~string](ids []S) string {
	if len(ids) == 0 {
		return "none"
	}
	shown := make([]string, len(ids))
	for i, id := range ids {
		shown[i] = plain(string(id))
	}
	return strings.Join(shown, ", ")
}
