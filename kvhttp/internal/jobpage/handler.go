package jobpage

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/data"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/pages"
	"github.com/hessonite/kv/kvhttp/internal/reply"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

var (
	//go:embed jobs.html
	pageText string
	//go:embed jobs.css
	pageStyle string
)

const (
	timeout = 30 * time.Second
	maxForm = 1 << 20 // the IDs of maxJobs fit
	noQueue = "No queue has that name, or it is empty and has no consumer."
	noAdmit = "The page of jobs admits nobody. Set kvhttp.JobsOptions.Admit to a function that " +
		"reports whether a request comes from an operator."
)

// Handler is safe for concurrent use.
type Handler struct {
	node      *kv.Node
	admit     func(*http.Request) bool
	readOnly  bool
	templates *template.Template
	policy    string
	origins   *http.CrossOriginProtection
}

// New returns the handler of a node's page. Without admit, it refuses all requests.
func New(n *kv.Node, admit func(*http.Request) bool, readOnly bool) *Handler {
	if admit == nil {
		hook.NodeOf(n).Logger().Error(noAdmit)
	}
	// A browser drops carriage returns before it hashes, and git may have added some.
	style := strings.ReplaceAll(pages.Style()+pageStyle, "\r", "")
	sum := sha256.Sum256([]byte(style))
	t := template.New("").Funcs(template.FuncMap{
		"style": func() template.CSS { return template.CSS(style) },
		"count": count, "counted": words.Count, "span": words.Duration, "visible": words.Visible,
		"link": link, "condition": conditionOf, "button": newButton, "short": rawqueue.ShortID,
		"joined":   joined,
		"sum":      func(a, b int) int { return a + b },
		"writable": func() bool { return !readOnly },
		"stamp":    func(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" },
		"relative": func(t time.Time) string { return relative(t, n.Now()) },
	})
	return &Handler{node: n, admit: admit, readOnly: readOnly,
		templates: template.Must(t.Parse(pageText)), origins: http.NewCrossOriginProtection(),
		// No script runs, so a value or an error can do nothing, whatever it contains.
		policy: "default-src 'none'; style-src 'sha256-" +
			base64.StdEncoding.EncodeToString(sum[:]) +
			"'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"}
}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	head := w.Header()
	head.Set("Cache-Control", "no-store")
	head.Set("X-Content-Type-Options", "nosniff")
	head.Set("Referrer-Policy", "same-origin") // with none at all, a form would have no Origin
	head.Set("Cross-Origin-Resource-Policy", "same-origin")
	head.Set("Content-Security-Policy", h.policy)
	ctx, cancel := diagnose.WithTimeout(r.Context(), h.node, timeout)
	defer cancel()
	query := r.URL.Query()
	name := query.Get("queue")
	switch reads := r.Method == http.MethodGet || r.Method == http.MethodHead; {
	case h.admit == nil:
		http.Error(w, noAdmit, http.StatusForbidden)
	case !h.admit(r):
		http.Error(w, "Only operators may use the page of jobs.", http.StatusForbidden)
	case !reads && r.Method != http.MethodPost:
		head.Set("Allow", "GET, HEAD, POST")
		h.fail(w, r, http.StatusMethodNotAllowed, "The page takes only GET, HEAD and POST.")
	case !reads && h.readOnly:
		h.fail(w, r, http.StatusForbidden, "This page only reads.")
	case h.origins.Check(r) != nil:
		h.fail(w, r, http.StatusForbidden,
			"The request comes from another site. Nothing was changed.")
	case (name != "" || !reads) && !rawqueue.IsName(name):
		h.fail(w, r, http.StatusNotFound, noQueue)
	case len(query.Get("find")) > maxSearchText:
		h.fail(w, r, http.StatusBadRequest, "The text to search for is too long.")
	case !reads:
		h.act(ctx, w, r, rawqueue.Named(name))
	default:
		v, err := h.read(ctx, query)
		if errors.Is(err, errNoQueue) {
			h.fail(w, r, http.StatusNotFound, noQueue)
		} else if errors.Is(err, kv.ErrNotFound) {
			h.fail(w, r, http.StatusNotFound, "No job has that ID. It may be done, or cancelled.")
		} else if err != nil {
			h.fail(w, r, http.StatusServiceUnavailable, "The store cannot be read: "+err.Error())
		} else {
			h.send(w, r, http.StatusOK, v)
		}
	}
}

// outcomes says what each action that a form may ask for has done.
var outcomes = map[admin.Action]string{
	admin.RunNow: "made due", admin.Cancel: "cancelled", admin.Retry: "retried",
	admin.Delete: "deleted", admin.Pause: "", admin.Resume: "",
}

// act does what a button asks for. A form names its jobs by their IDs, so it changes only those
// that the operator has seen.
func (h *Handler) act(
	ctx context.Context, w http.ResponseWriter, r *http.Request, q rawqueue.Queue,
) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	write := admin.Write{Action: admin.Action(r.PostFormValue("action"))}
	outcome, known := outcomes[write.Action]
	ids := strings.Fields(r.PostFormValue("ids"))
	if !known || len(ids) > maxJobs {
		h.fail(w, r, http.StatusBadRequest, "That is no form of this page. Nothing was changed.")
		return
	} else if outcome == "" {
		write.Add(admin.Entry{Key: q.Key(rawqueue.Paused)})
	}
	for _, id := range ids {
		write.Add(admin.Entry{Key: q.DeadKey(id)})
	}
	o, err := data.Write(ctx, h.node, write)
	hook.NodeOf(h.node).Logger().Info("an operator has steered jobs", "queue", q.Name(),
		"action", string(write.Action), "keys", o.Done, "failed", err != nil)
	if err != nil {
		h.fail(w, r, http.StatusServiceUnavailable,
			"That has failed, and may have happened in part: "+err.Error())
		return
	}
	back := r.URL.Query()
	back.Del("job") // it may be gone
	back.Set("did", string(write.Action))
	back.Set("done", strconv.Itoa(o.Done))
	w.Header().Set("Location", "?"+back.Encode()) // relative, because a prefix may be stripped
	w.WriteHeader(http.StatusSeeOther)
}

// noticeOf words what act has put into a query. No other text of a query gets into it.
func noticeOf(query url.Values) string {
	done, err := strconv.ParseUint(query.Get("done"), 10, 16)
	if outcome := outcomes[admin.Action(query.Get("did"))]; outcome != "" && err == nil {
		return fmt.Sprintf("%s %s.", words.Count(int(done), "job"), outcome)
	}
	return ""
}

func (h *Handler) fail(w http.ResponseWriter, r *http.Request, code int, text string) {
	v := view{Failure: text}
	if name := r.URL.Query().Get("queue"); rawqueue.IsName(name) {
		v.Name = name
	}
	h.send(w, r, code, v)
}

func (h *Handler) send(w http.ResponseWriter, r *http.Request, code int, v view) {
	var b bytes.Buffer // the page is sent as a whole or not at all
	v.At = h.node.Now()
	if err := h.templates.Execute(&b, v); err != nil {
		http.Error(w, "the page could not be made: "+err.Error(), http.StatusInternalServerError)
		return
	}
	reply.Send(w, r, code, "text/html; charset=utf-8", b.Bytes())
}
