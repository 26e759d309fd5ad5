//go:build heavy

package kvhttp_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
)

func anybody(*http.Request) bool { return true }

func TestThePageOfJobsAdmitsOnlyOperators(t *testing.T) {
	var log bytes.Buffer
	logger := hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Error})
	n, err := kv.Open(t.Context(), kv.Options{Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	q := kvqueue.New[string]("mails", kvqueue.Options{})
	err = n.Transact(t.Context(), func(tx *kv.Tx) error { return q.Put(tx, "reset-code") })
	if err != nil {
		t.Fatal(err)
	}
	ask := func(h http.Handler, method, user string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, "/?queue=mails", strings.NewReader("action=pause"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("User", user)
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w
	}

	guarded := kvhttp.Jobs(n, kvhttp.JobsOptions{
		Admit: func(r *http.Request) bool { return r.Header.Get("User") == "ops" }})
	if log.Len() > 0 {
		t.Errorf("got the log %s", &log)
	}
	unset := kvhttp.Jobs(n, kvhttp.JobsOptions{})
	if !strings.Contains(log.String(), "JobsOptions.Admit") {
		t.Errorf("got the log %q, want the option that is missing", &log)
	}
	for want, h := range map[string]http.Handler{"JobsOptions.Admit": unset, "Only op": guarded} {
		for _, method := range []string{"GET", "POST"} {
			w := ask(h, method, "eve")
			if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s: got %d %s, want 403 and %q", method, w.Code, w.Body, want)
			}
		}
	}
	page := ask(guarded, "GET", "ops").Body.String()
	if !strings.Contains(page, "reset-code") || !strings.Contains(page, "Pause the queue") {
		t.Errorf("got %s, want the job in a queue that is not paused", page)
	}
}
