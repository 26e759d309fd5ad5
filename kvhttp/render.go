package kvhttp

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"html/template"
	"net/http"
	"strings"
	"time"
)

var (
	//go:embed pages/*.html
	pageFiles embed.FS
	//go:embed pages/style.css
	pageStyle string
	//go:embed pages/refresh.js
	pageScript string
)

// frame is the data of what surrounds both pages.
type frame struct {
	Title    string
	Verdict  Verdict
	At       time.Time
	Node     string
	Sibling  string // Node, if the request has selected it among those of its host
	Overview bool   // this is the page of the cluster
	Cluster  string
	Fast     bool // the page refreshes more often
}

// pages are the templates, and the policy under which a browser shows them.
type pages struct {
	templates *template.Template
	policy    string
}

func parsePages() *pages {
	// A browser drops carriage returns before it hashes, and git may have added some.
	style := strings.ReplaceAll(pageStyle, "\r", "")
	script := strings.ReplaceAll(pageScript, "\r", "")
	t := template.New("").Funcs(template.FuncMap{
		"grouped": grouped, "size": size, "rate": rate, "span": span, "left": left, "age": age,
		"sentence": sentence, "short": short, "ranges": ranges, "plain": plain, "counted": count,
		"delay":         delayText,
		"starvedAdvice": func() string { return starvedAdvice },
		"badge":         Verdict.badge,
		"readable":      func(s string) string { return visible(readable(s)) },
		"count":         func(n int) string { return grouped(int64(n)) },
		"clock":         func(t time.Time) string { return t.UTC().Format(time.TimeOnly) },
		"date":          func(t time.Time) string { return t.UTC().Format(time.DateOnly) },
		"stamp":         func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
		"percent":       func(f float64) int { return int(f) },
		"style":         func() template.CSS { return template.CSS(style) },
		"script":        func() template.JS { return template.JS(script) },
	})
	// The policy allows only the page's own style and script, and requests to this host, with which
	// the page refreshes. So the text of an error can do nothing, whatever it contains.
	return &pages{template.Must(t.ParseFS(pageFiles, "pages/*.html")),
		"default-src 'none'; style-src " + source256(style) + "; script-src " + source256(script) +
			"; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"}
}

// source256 returns the hash of a text, in the form of a Content-Security-Policy.
func source256(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

func (p *pages) send(w http.ResponseWriter, r *http.Request, code int, name string, data any) {
	var b bytes.Buffer // the page is sent as a whole or not at all
	if err := p.templates.ExecuteTemplate(&b, name, data); err != nil {
		http.Error(w, "the page could not be made: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Security-Policy", p.policy)
	send(w, r, code, "text/html; charset=utf-8", b.Bytes())
}

// badge returns the verdict as the pages word it.
func (v Verdict) badge() string {
	switch v {
	case VerdictOK:
		return "All right"
	case VerdictBusy:
		return "At work"
	case VerdictWatch:
		return "Needs a look"
	}
	return "Act now"
}
