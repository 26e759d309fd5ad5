package kvhttp_test

import (
	"context"
	"errors"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testsize"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

func TestThePageOfJobs(t *testing.T) {
	testsize.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1).Node(0)
		q := kvqueue.New[string]("mails", kvqueue.Options{})
		err := n.Transact(t.Context(), func(tx *kv.Tx) (err error) {
			for i := range 60 {
				err = errors.Join(err, q.Put(tx, "<b>value", kvqueue.Lane(i%2)))
			}
			return errors.Join(err, q.Put(tx, "dies"))
		})
		if err != nil {
			t.Fatal(err)
		}
		n.Go(func(ctx context.Context) {
			_ = q.Work(ctx, n, 4, func(_ context.Context, j *kvqueue.Job[string]) error {
				if j.Value == "dies" {
					return kvqueue.Permanent(errors.New("410"))
				}
				return errors.New("<b>503\n" + j.ID)
			})
		})
		time.Sleep(time.Second / 2)
		h := kvhttp.Jobs(n, kvhttp.JobsOptions{Admit: anybody})
		ask := func(query, form string, code int, wants ...string) string {
			t.Helper()
			w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/jobs"+query, nil)
			if site, body, posts := strings.Cut(form, " "); posts {
				r = httptest.NewRequest("POST", "/jobs"+query, strings.NewReader(body))
				r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
				r.Header.Set("Origin", site)
			}
			h.ServeHTTP(w, r)
			got := w.Header().Get("Location") + w.Body.String()
			for _, want := range wants {
				if !strings.Contains(got, want) {
					t.Errorf("%s: want %q", query, want)
				}
			}
			if w.Code != code || strings.Contains(got, "<b>503") ||
				strings.Contains(got, "<b>value") {
				t.Fatalf("%s: got %d, want %d and no markup:\n%s", query, w.Code, code, got)
			}
			return got
		}
		find := func(page, pattern string) string {
			return html.UnescapeString(regexp.MustCompile(pattern).FindStringSubmatch(page)[1])
		}
		const mails, own = "?queue=mails", "http://example.com "
		ask("", "", http.StatusOK, "Failing jobs")
		page := ask(mails, "", http.StatusOK, "60 jobs", "&lt;b&gt;503<")
		rest := ask(find(page, `rel="next" href="(.*?)"`), "", http.StatusOK)
		if strings.Count(page, `class="id"`) != 50 || strings.Count(rest, `class="id"`) != 10 {
			t.Error("want 50 rows, and then 10")
		}
		job := find(page, `class="id" href="(.*?)"`)
		ask(job, "", http.StatusOK, "This job is waiting", "Run now")
		ask(mails+"&tab=dead", "", http.StatusOK, "410", "Retry", `value="delete"`)
		ask("?queue=typo", "", http.StatusNotFound, "No queue has that name")

		ids := find(page, `"ids" value="(\w.*?)"`)
		cancel := "action=cancel&ids=" + strings.ReplaceAll(ids, " ", "+")
		ask(mails, "http://other.example "+cancel, http.StatusForbidden)
		ask(mails+"&"+cancel, "", http.StatusOK, "60 jobs")
		ask(mails, own+"action=import&ids=x", http.StatusBadRequest)
		ask(ask(mails, own+strings.Replace(cancel, "cancel", "delete", 1), http.StatusSeeOther), "",
			http.StatusOK, "0 jobs deleted.") // they are not dead
		ask("?queue=a/b", own+cancel, http.StatusNotFound)
		ask(ask(mails, own+"action=pause", http.StatusSeeOther), "", http.StatusOK,
			"Resume the queue")
		ask(ask(job, own+cancel, http.StatusSeeOther), "", http.StatusOK, "60 jobs cancelled.")
		ask(job, "", http.StatusNotFound, "It may be done")

		err = n.Transact(t.Context(), func(tx *kv.Tx) error {
			return errors.Join(q.Put(tx, "\u202eflood", kvqueue.Lane("a}b")), q.Put(tx, "harmless"),
				q.Put(tx, "harmless", kvqueue.Lane("z")))
		})
		if err != nil {
			t.Fatal(err)
		}
		lane := ask(find(ask(mails, "", http.StatusOK), `href="(\?lane=.*?)"`), "", http.StatusOK,
			"flood", "Cancel 1 job")
		job = ask(find(lane, `class="id" href="(.*?)"`), "", http.StatusOK, "flood")
		if strings.Contains(lane, `value="run"`) {
			t.Error("got a button that runs jobs before their time")
		} else if strings.Contains(lane, "harmless") || strings.Contains(job, "\u202e") {
			t.Error("got jobs of other lanes, or a character that turns text around")
		}
		for _, odd := range []string{"%7B", "%7B%7D", "%7Bx%7D", "%7B%00%FF%7D"} {
			ask(mails+"&tab=waiting&lane="+odd, "", http.StatusOK)
		}

		h = kvhttp.Jobs(n, kvhttp.JobsOptions{Admit: anybody, ReadOnly: true})
		ask(mails, own+"action=resume", http.StatusForbidden)
		if strings.Contains(ask(mails+"&tab=dead", "", http.StatusOK, "Paused"), `method="post"`) {
			t.Error("got a button on a page that only reads")
		}
	})
}
