package pages

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"html/template"
	"net/http"
	"strings"
	"time"

	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/reply"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

var (
	//go:embed assets/*.html
	pageFiles embed.FS
	//go:embed assets/style.css
	pageStyle string
	//go:embed assets/refresh.js
	pageScript string
)

// Style returns the style sheet, on which the page of jobs builds too.
func Style() string { return pageStyle }

// frame is the data of what surrounds both pages.
type frame struct {
	Verdict  report.Verdict
	At       time.Time
	Node     string
	Sibling  string // Node, if the request has selected it among those of its host
	Overview bool   // this is the page of the cluster
	Cluster  string
	Fast     bool // the page refreshes more often
	Others   []overviewNode
}

// Title begins with the verdict, which is all that a narrow tab shows.
func (f frame) Title() string {
	if !f.Overview {
		return badge(f.Verdict) + ": node " + words.IsolatedName(f.Node)
	} else if f.Cluster != "" {
		return badge(f.Verdict) + ": cluster " + words.IsolatedName(f.Cluster)
	}
	return badge(f.Verdict) + ": cluster"
}

// Renderer sends the pages, with the policy under which a browser shows them. It is safe for
// concurrent use.
type Renderer struct {
	templates *template.Template
	policy    string
	urls      overviewURLs
}

// NewRenderer parses the templates.
func NewRenderer() *Renderer {
	// A browser drops carriage returns before it hashes, and git may have added some.
	style := strings.ReplaceAll(pageStyle, "\r", "")
	script := strings.ReplaceAll(pageScript, "\r", "")
	t := template.New("").Funcs(template.FuncMap{
		"grouped": words.Number, "size": words.Bytes, "rate": words.Rate, "span": words.Duration,
		"left": words.TimeLeft, "age": words.Age,
		"sentence": words.Sentence, "short": words.ShortID, "ranges": words.SlotRanges,
		"plain": words.PlainName, "counted": words.Count,
		"delay":         words.Delay,
		"starvedAdvice": func() string { return diagnose.StarvedAdvice },
		"badge":         badge,
		"rootCause":     words.RootCause,
		"readable":      func(s string) string { return words.Visible(words.WithUnits(s)) },
		"count":         func(n int) string { return words.Number(int64(n)) },
		"total":         func(n uint64) string { return words.Number(int64(n)) },
		"clock":         func(t time.Time) string { return t.UTC().Format(time.TimeOnly) },
		"date":          func(t time.Time) string { return t.UTC().Format(time.DateOnly) },
		"stamp":         func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
		"percent":       func(f float64) int { return int(f) },
		"style":         func() template.CSS { return template.CSS(style) },
		"script":        func() template.JS { return template.JS(script) },
	})
	// The policy allows only the page's own style and script, and requests to this host, with which
	// the page refreshes. So the text of an error can do nothing, whatever it contains.
	policy := "default-src 'none'; style-src " + source256(style) + "; script-src " +
		source256(script) +
		"; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
	return &Renderer{templates: template.Must(t.ParseFS(pageFiles, "assets/*.html")),
		policy: policy}
}

// source256 returns the hash of a text, in the form of a Content-Security-Policy.
func source256(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

// Node sends the page of a node. sibling is the ID by which the request has selected the node among
// those of its host, or "".
func (p *Renderer) Node(
	w http.ResponseWriter, r *http.Request, service Service, s diagnose.Snapshot,
	h *diagnose.History, sibling string,
) {
	data := makePage(p.overview(service), s, h)
	data.Frame.Sibling = sibling
	p.send(w, r, http.StatusOK, "node.html", data)
}

// Cluster sends the page of the cluster.
func (p *Renderer) Cluster(w http.ResponseWriter, r *http.Request, service Service) {
	code := http.StatusOK
	if service.Unanswered { // the page refreshes, so it shows the cluster as soon as it can
		code = http.StatusServiceUnavailable
	}
	p.send(w, r, code, "cluster.html", p.overview(service))
}

// overview fills in the last known URLs of silent nodes.
func (p *Renderer) overview(service Service) overview {
	if !service.Unanswered {
		p.urls.complete(service.Report.Nodes)
	}
	return makeOverview(service)
}

func (p *Renderer) send(w http.ResponseWriter, r *http.Request, code int, name string, data any) {
	var b bytes.Buffer // the page is sent as a whole or not at all
	if err := p.templates.ExecuteTemplate(&b, name, data); err != nil {
		http.Error(w, "the page could not be made: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Security-Policy", p.policy)
	reply.Send(w, r, code, "text/html; charset=utf-8", b.Bytes())
}

// badge returns the verdict as the pages word it.
func badge(v report.Verdict) string {
	switch v {
	case report.VerdictOK:
		return "All right"
	case report.VerdictBusy:
		return "At work"
	case report.VerdictWatch:
		return "Needs a look"
	}
	return "Act now"
}
