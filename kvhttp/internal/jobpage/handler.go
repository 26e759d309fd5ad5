package jobpage

import (
	"bytes"
	"context"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/pages"
	"github.com/hessonite/kv/kvhttp/internal/reply"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

var (
	//go:embed *.html
	templateFiles embed.FS
	//go:embed jobs.css
	pageStyle string
)

const (
	timeout = 50 * time.Second // proxies often give up after a minute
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
		"count": capped, "ofWaiting": ofWaiting,
		"counted": words.Count, "span": words.Duration, "period": period,
		"visible": visible, "shortened": shortened, "short": rawqueue.ShortID,
		"condition": conditionOf, "tone": toneOf, "form": newForm,
		"home":     func(queue string) address { return address{Queue: queue}.Home("") },
		"writable": func() bool { return !readOnly },
		"stamp":    stamp,
		"relative": func(t time.Time) string { return relative(t, n.Now()) },
	})
	return &Handler{node: n, admit: admit, readOnly: readOnly,
		templates: template.Must(t.ParseFS(templateFiles, "*.html")),
		origins:   http.NewCrossOriginProtection(),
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
	a, err := addressIn(r.URL.Query())
	switch reads := r.Method == http.MethodGet || r.Method == http.MethodHead; {
	case h.admit == nil:
		http.Error(w, noAdmit, http.StatusForbidden)
	case !h.admit(r):
		http.Error(w, "Only operators may use the page of jobs.", http.StatusForbidden)
	case !reads && r.Method != http.MethodPost:
		head.Set("Allow", "GET, HEAD, POST")
		h.fail(w, r, http.StatusMethodNotAllowed, "The page takes only GET, HEAD and POST.")
	case h.readOnly && (!reads || r.URL.Query().Has("ask")):
		h.fail(w, r, http.StatusForbidden, "This page only reads.")
	case h.origins.Check(r) != nil:
		h.fail(w, r, http.StatusForbidden, refusalOf(r))
	case (a.Queue != "" || !reads) && !rawqueue.IsName(a.Queue):
		h.fail(w, r, http.StatusNotFound, noQueue)
	case err != nil:
		h.fail(w, r, http.StatusBadRequest, "The page cannot show that: "+err.Error()+".")
	case !reads:
		h.act(ctx, w, r, a)
	default:
		h.show(ctx, w, r, a)
	}
}

// refusalOf words why a request has failed the check of its origin. Over plain HTTP a browser sends
// no Sec-Fetch-Site, so the check compares Origin with Host, which a proxy may have replaced.
func refusalOf(r *http.Request) string {
	if r.Header.Get("Sec-Fetch-Site") != "" {
		return "The request comes from another site. Nothing was changed."
	}
	return fmt.Sprintf("The request comes from another site, or a proxy has replaced its Host: its "+
		"Origin is %.100q, and its Host %.100q. Nothing was changed. Serve the page over HTTPS, or "+
		"let the proxy pass Host on. In nginx, that is: proxy_set_header Host $http_host;",
		r.Header.Get("Origin"), r.Host)
}

// view is the data of the templates. At most one of the fields from Failure on is set. If none
// is, it shows that there is no queue.
type view struct {
	At     time.Time
	Name   string // of the queue
	Notice *notice
	// These two go with a Failure of the store.
	Advice, Cause string

	Failure   string
	Queues    []queueState
	Queue     *queueView
	Question  *question
	Schedules *scheduleList
	Job       *jobView
	Gone      bool // an action has led to a job that has finished since
}

// Title names the view in the browser's tab and history.
func (v view) Title() string {
	what := "job queues"
	switch {
	case v.Failure != "":
		what = "error"
	case v.Gone:
		what = "finished job"
	case v.Job != nil:
		what = "job " + rawqueue.ShortID(v.Job.ID())
	case v.Queue != nil:
		what = v.Queue.Title()
	case v.Question != nil:
		what = v.Question.Label() + "?"
	case v.Schedules != nil:
		what = "periodic jobs"
	}
	what = strings.ToUpper(what[:1]) + what[1:]
	if v.Name == "" {
		return what
	}
	return what + " – " + v.Name
}

var (
	errNoQueue  = errors.New("the queue has no keys")
	errNoAction = errors.New("the action does not fit the jobs")
)

func (h *Handler) show(ctx context.Context, w http.ResponseWriter, r *http.Request, a address) {
	v, err := h.read(ctx, a, r.URL.Query())
	switch {
	case errors.Is(err, errNoQueue):
		h.fail(w, r, http.StatusNotFound, noQueue)
	case errors.Is(err, errNoAction):
		h.fail(w, r, http.StatusBadRequest, "That cannot be done to these jobs.")
	case errors.Is(err, kv.ErrNotFound) && r.URL.Query().Has("did"):
		h.send(w, r, http.StatusOK, view{Gone: true})
	case errors.Is(err, kv.ErrNotFound):
		h.fail(w, r, http.StatusNotFound, "No job has that ID. It may be done, or cancelled.")
	case err != nil:
		h.send(w, r, http.StatusServiceUnavailable, view{Failure: "The store cannot be read.",
			Advice: "The status page of the cluster, or kvctl status, says why.", Cause: err.Error()})
	default:
		h.send(w, r, http.StatusOK, v)
	}
}

func (h *Handler) read(ctx context.Context, a address, query url.Values) (v view, err error) {
	if a.Queue == "" {
		v.Queues, err = readQueues(ctx, h.node)
		return v, err
	}
	// A slip in the name must not look like a queue that is all right.
	if keys, err := h.node.Count(ctx, a.queue().Key(""), kv.Limit(1)); err != nil {
		return v, err
	} else if keys == 0 && !query.Has("job") {
		return v, errNoQueue
	}
	switch {
	case query.Has("job"):
		v.Job, err = readJob(ctx, h.node, a, query.Get("job"))
	case query.Has("periodic"):
		v.Schedules, err = h.readAllSchedules(ctx, a)
	case !query.Has("ask"):
		v.Queue, err = readQueue(ctx, h.node, a)
	case slices.Contains(a.Actions(), actions[query.Get("ask")]):
		v.Question, err = readQuestion(ctx, h.node, a, actions[query.Get("ask")])
	default:
		err = errNoAction
	}
	return v, err
}

func (h *Handler) readAllSchedules(ctx context.Context, a address) (*scheduleList, error) {
	e, err := newExplainer(ctx, h.node, a.queue())
	if err != nil {
		return nil, err
	}
	l, err := e.readSchedules(a, rowsPerPage)
	return &l, err
}

func (h *Handler) fail(w http.ResponseWriter, r *http.Request, code int, text string) {
	h.send(w, r, code, view{Failure: text})
}

func (h *Handler) send(w http.ResponseWriter, r *http.Request, code int, v view) {
	if name := r.URL.Query().Get("queue"); rawqueue.IsName(name) {
		v.Name = name
	}
	v.At, v.Notice = h.node.Now(), takeNotice(w, r)
	var b bytes.Buffer // the page is sent as a whole or not at all
	if err := h.templates.ExecuteTemplate(&b, "page", v); err != nil {
		http.Error(w, "the page could not be made: "+err.Error(), http.StatusInternalServerError)
		return
	}
	reply.Send(w, r, code, "text/html; charset=utf-8", b.Bytes())
}
