//go:build heavy

package kvhttp_test

import (
	"context"
	"errors"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

// visitor uses the page of jobs as an operator's browser does.
type visitor struct {
	testing.TB
	page    http.Handler
	cookies []*http.Cookie

	query, html string
	code        int
}

func visit(t testing.TB, n *kv.Node) *visitor {
	return &visitor{TB: t, page: kvhttp.Jobs(n, kvhttp.JobsOptions{Admit: anybody})}
}

func (v *visitor) send(r *http.Request) *visitor {
	for _, c := range v.cookies {
		r.AddCookie(c)
	}
	w := httptest.NewRecorder()
	v.page.ServeHTTP(w, r)
	if set := w.Result().Cookies(); len(set) > 0 {
		v.cookies = set
	}
	if w.Code == http.StatusSeeOther {
		return v.open(w.Header().Get("Location"))
	}
	v.query = "?" + r.URL.RawQuery
	v.html, v.code = w.Body.String(), w.Code
	if v.code == http.StatusInternalServerError {
		v.Fatalf("%s: %s", v.query, v.html)
	}
	return v
}

func (v *visitor) open(query string) *visitor {
	query, _, _ = strings.Cut(query, "#") // a browser keeps the fragment to itself
	return v.send(httptest.NewRequest("GET", "/jobs"+query, nil))
}

func (v *visitor) search(text string) *visitor {
	return v.open("?queue=mails&find=" + url.QueryEscape(text))
}

var (
	htmlTag  = regexp.MustCompile(`<[^>]*>`)
	htmlLink = regexp.MustCompile(`(?s)<a [^>]*href="(.*?)".*?</a>`)
	htmlForm = regexp.MustCompile(`(?s)<form method="post" action="(.*?)">.*?"order" value="(.*?)"` +
		`.*?"ids" value="(.*?)".*?"action" value="(.*?)">(.*?)</button>`)
)

func textOf(markup string) string {
	markup = strings.NewReplacer("<mark>", "«", "</mark>", "»", "<bdi>", "", "</bdi>", "").Replace(markup)
	return strings.Join(strings.Fields(html.UnescapeString(htmlTag.ReplaceAllString(markup, " "))), " ")
}

func (v *visitor) text() string {
	_, main, _ := strings.Cut(v.html, "<main>")
	return textOf(main)
}

// sees checks that the page has some texts. One that begins with ! must not be there.
func (v *visitor) sees(texts ...string) *visitor {
	v.Helper()
	for _, want := range texts {
		text, absent := strings.CutPrefix(want, "!")
		if strings.Contains(v.text(), text) == absent {
			v.Fatalf("%s: want %q, got %.3000s", v.query, want, v.text())
		}
	}
	return v
}

func (v *visitor) rows() int { return strings.Count(v.html, `class="id"`) }

// follow opens the first link whose text begins with label, behind some markup.
func (v *visitor) follow(behind, label string) *visitor {
	v.Helper()
	_, rest, _ := strings.Cut(v.html, behind)
	for _, link := range htmlLink.FindAllStringSubmatch(rest, -1) {
		if strings.HasPrefix(textOf(link[0]), label) {
			return v.open(html.UnescapeString(link[1]))
		}
	}
	v.Fatalf("%s has no link %q behind %q: %.3000s", v.query, label, behind, v.text())
	return nil
}

func (v *visitor) click(label string) *visitor {
	v.Helper()
	return v.follow("<main>", label)
}

// request returns what a press of a button sends.
func (v *visitor) request(label string) *http.Request {
	v.Helper()
	for _, f := range htmlForm.FindAllStringSubmatch(v.html, -1) {
		if textOf(f[5]) == label {
			body := url.Values{"order": {f[2]}, "ids": {f[3]}, "action": {f[4]}}.Encode()
			r := httptest.NewRequest("POST", "/jobs"+html.UnescapeString(f[1]),
				strings.NewReader(body))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			return r
		}
	}
	v.Fatalf("%s has no button %q: %.3000s", v.query, label, v.text())
	return nil
}

func (v *visitor) press(label string) *visitor {
	v.Helper()
	return v.send(v.request(label))
}

// mail is a job that says how its tries end. An error that begins with "!" is permanent, and the
// last one repeats. "" is a success.
type mail struct {
	To     string
	Errors []string `json:",omitempty"`
}

// postOffice is a queue of mails whose backoff is a minute.
type postOffice struct {
	testing.TB
	n *kv.Node
	q *kvqueue.Queue[mail]
	// open ends the consumers.
	open  context.Context
	close context.CancelFunc
}

func newPostOffice(t testing.TB, n *kv.Node, keep time.Duration) postOffice {
	p := postOffice{TB: t, n: n, q: kvqueue.New[mail]("mails", kvqueue.Options{KeepDone: keep,
		Backoff: func(int) time.Duration { return time.Minute }})}
	p.open, p.close = context.WithCancel(t.Context())
	return p
}

func (p postOffice) work() {
	p.n.Go(func(ctx context.Context) {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		context.AfterFunc(p.open, stop)
		_ = p.q.Work(ctx, p.n, 32, func(ctx context.Context, j *kvqueue.Job[mail]) error {
			errs := j.Value.Errors
			if len(errs) == 0 {
				return nil
			}
			try := j.Try
			if len(errs) > 1 { // Try begins anew after Retry
				info, _ := p.q.Get(p.n.Reader(ctx), j.ID)
				try = info.Tries + 1
			}
			text, permanent := strings.CutPrefix(errs[min(try, len(errs))-1], "!")
			if permanent {
				return kvqueue.Permanent(errors.New(text))
			} else if text != "" {
				return errors.New(text)
			}
			return nil
		})
	})
}

// atPostOffice runs f in virtual time, with a consumer.
func atPostOffice(t *testing.T, keep time.Duration, f func(postOffice, *visitor)) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		p := newPostOffice(t, n, keep)
		p.work()
		f(p, visit(t, n))
	})
}

func (p postOffice) transact(f func(*kv.Tx) error) {
	p.Helper()
	if err := p.n.Transact(p.Context(), f); err != nil {
		p.Fatal(err)
	}
}

func (p postOffice) add(count int, m mail, opts ...kvqueue.PutOption) {
	p.Helper()
	for ; count > 0; count -= 500 {
		p.transact(func(tx *kv.Tx) (err error) {
			for range min(count, 500) {
				err = errors.Join(err, p.q.Put(tx, m, opts...))
			}
			return err
		})
	}
}

// put adds mails, and lets them have their first try.
func (p postOffice) put(count int, m mail, opts ...kvqueue.PutOption) {
	p.Helper()
	p.add(count, m, opts...)
	time.Sleep(time.Second)
}

func (p postOffice) pause() { p.transact(func(tx *kv.Tx) error { p.q.Pause(tx); return nil }) }

func failing(errs ...string) mail { return mail{To: "x", Errors: errs} }
