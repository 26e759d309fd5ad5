package kvhttp_test

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/testing/testsize"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
)

func TestThePageFindsFinishedJobs(t *testing.T) {
	testsize.Slow(t)
	inQueueScene(t, kvqueue.Options{KeepDone: time.Hour}, func(s queueScene) {
		s.put(60, kvqueue.Lane("Acme"))
		var late kvqueue.Added
		s.must(s.n.Transact(s.Context(), func(tx *kv.Tx) (err error) {
			late, err = s.q.Add(tx, 4711, kvqueue.Delay(time.Hour))
			return err
		}))
		s.work(8, time.Millisecond)
		time.Sleep(time.Second)
		h := kvhttp.Jobs(s.n, kvhttp.JobsOptions{Admit: anybody})
		shows := func(query string, rows int, want string) string {
			s.Helper()
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", "/jobs"+query, nil))
			page := w.Body.String()
			if strings.Count(page, `class="id"`) != rows || !strings.Contains(page, want) {
				s.Fatalf("%s: want %d rows and %q, got %s", query, rows, want, page)
			}
			return page
		}
		link := func(page, pattern string) string {
			return html.UnescapeString(regexp.MustCompile(pattern).FindStringSubmatch(page)[1])
		}
		const mails = "?queue=mails"
		page := shows(mails+"&find=acme", 50, "Search further")
		shows(link(page, `rel="next" href="(.*?)"`), 10, "done")
		shows(link(shows(mails+"&tab=done", 50, "More jobs"), `rel="next" href="(.*?)"`), 10, "")
		job := shows(link(page, `class="id" href="(.*?)"`), 0, "Last try began")
		if strings.Contains(job, `method="post"`) {
			s.Error("got a button for a job that is done")
		}

		w, r := httptest.NewRecorder(), httptest.NewRequest("POST",
			"/jobs"+mails, strings.NewReader("action=cancel&ids="+late.ID))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if h.ServeHTTP(w, r); w.Code != http.StatusSeeOther {
			s.Fatalf("got %d", w.Code)
		}
		short := strings.ToLower(rawqueue.ShortID(late.ID))
		for _, text := range []string{"+471+", late.ID, short} {
			shows(mails+"&find="+text, 1, ">cancelled")
		}
		shows(mails+"&find="+url.QueryEscape(`"><b>`), 0, `value="&#34;&gt;&lt;b&gt;"`)
		shows(mails+"&find="+strings.Repeat("x", 2000), 0, "too long")
	})
}
