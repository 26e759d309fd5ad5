package kvhttp

import (
	"context"
	"net/http"
	"net/url"
	"path"
	"strings"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/pages"
	"github.com/hessonite/kv/kvhttp/internal/reply"
)

// Status returns the handler of a node's status page. Beside that page it serves status.json, and
// the whole cluster as cluster and cluster.json. The package comment describes them.
//
// Call Status once, right after the node is opened: the page shows the transitions since that call.
// The handler observes the node until the node is closed, and still answers after that. Mount it at
// a path that ends in a slash.
func Status(n *kv.Node) http.Handler { return newStatus(liveNode{n}) }

// statusHandler is safe for concurrent use. Each part that changes guards itself.
type statusHandler struct {
	own      watched
	siblings siblings
	renderer *pages.Renderer
}

func newStatus(n subject) *statusHandler {
	return &statusHandler{own: watchNode(n), renderer: pages.NewRenderer(),
		siblings: siblings{known: map[subject]watched{}}}
}

func (h *statusHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !readOnly(w, r) {
		return
	}
	if r.URL.Path == "" && lastOf(r.RequestURI) != "" {
		// StripPrefix has removed the whole path, and the request lacks the slash that relative
		// links need. The dot keeps a colon in the name from making it a scheme.
		query := pages.NodeQuery(r.URL.Query().Get("node"))
		w.Header().Set("Location", "./"+lastOf(r.RequestURI)+"/"+query)
		w.WriteHeader(http.StatusMovedPermanently)
		return
	}
	if hasSlashAfterCluster(r) {
		w.Header().Set("Location", "../cluster")
		w.WriteHeader(http.StatusFound)
		return
	}
	switch _, name := path.Split(r.URL.Path); name {
	case "", "status.json":
		h.serveNode(w, r, name != "")
	case "cluster", "cluster.json":
		h.serveOverview(w, r, name != "cluster")
	default:
		http.Error(w, "only the page, at a path that ends in a slash, and status.json, cluster "+
			"and cluster.json beside it are served here", http.StatusNotFound)
	}
}

func (h *statusHandler) serveNode(w http.ResponseWriter, r *http.Request, asJSON bool) {
	id := r.URL.Query().Get("node")
	n, ok := h.siblings.find(h.own, id)
	if !ok {
		http.Error(w, "this process runs no such node; its copy may have moved to another host",
			http.StatusNotFound)
		return
	}
	if asJSON {
		reply.JSON(w, r, http.StatusOK, diagnose.Report(n.examine(r.Context()), n.history))
		return
	}
	service := h.service(r.Context()) // first, because it may take seconds
	h.renderer.Node(w, r, service, n.examine(r.Context()), n.history, id)
}

func (h *statusHandler) serveOverview(w http.ResponseWriter, r *http.Request, asJSON bool) {
	if !asJSON {
		h.renderer.Cluster(w, r, h.service(r.Context()))
	} else if found, err := h.own.survey(r.Context()); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	} else {
		reply.JSON(w, r, http.StatusOK, found)
	}
}

// service returns what both pages begin with.
func (h *statusHandler) service(ctx context.Context) pages.Service {
	service, err := h.own.service(ctx)
	if err != nil {
		return pages.Service{Report: diagnose.Unanswered(diagnose.TakeSnapshot(h.own), err),
			Unanswered: true}
	}
	return service
}

// hasSlashAfterCluster reports whether a request asks for "cluster/" below the handler. The handler
// itself may be mounted at such a path, and that is then the page of the node.
func hasSlashAfterCluster(r *http.Request) bool {
	const name = "/cluster/"
	if !strings.HasSuffix("/"+r.URL.Path, name) || strings.HasSuffix(r.Pattern, name) {
		return false
	}
	isStripped := !strings.HasPrefix(r.RequestURI, r.URL.EscapedPath())
	return isStripped || r.Pattern != ""
}

// lastOf returns the last part of a path as it was requested, before a prefix was stripped. It
// returns "" if the path ends in a slash.
func lastOf(uri string) string {
	u, err := url.ParseRequestURI(uri)
	if err != nil {
		return ""
	}
	p := u.EscapedPath()
	return p[strings.LastIndexByte(p, '/')+1:]
}

// readOnly sets the headers of every answer. It refuses every method that could do more than read.
func readOnly(w http.ResponseWriter, r *http.Request) bool {
	head := w.Header()
	head.Set("Cache-Control", "no-store")
	head.Set("X-Content-Type-Options", "nosniff")
	head.Set("Referrer-Policy", "no-referrer")
	head.Set("Cross-Origin-Resource-Policy", "same-origin")
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return true
	}
	head.Set("Allow", "GET, HEAD")
	http.Error(w, "only GET and HEAD", http.StatusMethodNotAllowed)
	return false
}
