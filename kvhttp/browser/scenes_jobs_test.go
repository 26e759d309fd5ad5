package browser

import (
	"context"
	"errors"
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
)

type mail struct {
	To       string `json:"to"`
	Template string `json:"template"`
}

// send is a provider that refuses some mails.
func send(ctx context.Context, j *kvqueue.Job[mail]) error {
	switch j.Value.Template {
	case "invoice":
		if j.Try == 1 {
			return errors.New("dial tcp: connection refused")
		}
		return errors.New("mail provider: 503 Service Unavailable")
	case "receipt":
		return errors.New("render the attachment: context deadline exceeded")
	case "welcome":
		return kvqueue.Permanent(errors.New("550 no such mailbox"))
	}
	select {
	case <-time.After(7 * time.Second):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// jobs is an incident: some mails fail, and one tenant floods the queue.
func jobs(t *testing.T, a album) {
	time.Sleep(time.Until(time.Date(2027, 1, 4, 14, 20, 0, 0, time.UTC))) // for the picture
	n, _ := standalone(t, "n1")
	defer n.Close()
	h := kvhttp.Jobs(n, kvhttp.JobsOptions{Admit: anybody})
	keep := func(name, query, text string) {
		if a[name] = record(h, "/"+query); !strings.Contains(a[name].text(), text) {
			t.Errorf("%s: got %s, want %q", name, a[name].text(), text)
		}
	}
	link := func(name, pattern string) string {
		found := regexp.MustCompile(pattern).FindStringSubmatch(a[name].Body.String())
		return html.UnescapeString(found[1])
	}
	keep("jobs-none", "", "There is no queue yet")
	keep("jobs-typo", "?queue=typo", "No queue has that name")

	mails := kvqueue.New[mail]("mails", kvqueue.Options{PerLane: 4, KeepDone: time.Hour,
		Backoff: func(try int) time.Duration { return time.Duration(try*try) * 9 * time.Second }})
	put := func(count int, to, template string) {
		_, tenant, _ := strings.Cut(to, "@")
		m := mail{to + ".example", template}
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) (err error) {
			for range count {
				err = errors.Join(err, mails.Put(tx, m, kvqueue.Lane(tenant)))
			}
			return err
		}))
	}
	for range 3 {
		n.Go(func(ctx context.Context) { _ = mails.Work(ctx, n, 8, send) })
	}
	for name, s := range map[string]kvqueue.Schedule{"hourly-digest": {Cron: "@hourly"},
		"daily-report": {Cron: "0 9 * * *", Zone: "Europe/Berlin"}} {
		must(t, mails.Repeat(t.Context(), n, name, s, mail{"ops@shop.example", name}))
	}
	const customers = "ann@birch bob@cedar eva@birch joe@maple kim@cedar liu@maple"
	for i, to := range strings.Fields(customers) {
		put(1, to, []string{"invoice", "invoice", "receipt"}[i%3])
		time.Sleep(23 * time.Second)
	}
	put(2, "nobody@cedar", "welcome")
	for tenant, count := range map[string]int{"acme": 1300, "fir": 340, "oak": 150, "elm": 70} {
		put(count, "all@"+tenant, "newsletter")
	}
	others := map[string]*kvqueue.Queue[string]{}
	for _, name := range []string{"exports", "thumbnails", "webhooks"} {
		others[name] = kvqueue.New[string](name, kvqueue.Options{})
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			if name == "webhooks" {
				others[name].Pause(tx)
			}
			return others[name].Put(tx, strings.Repeat("long", 100))
		}))
	}
	n.Go(func(ctx context.Context) {
		_ = others["thumbnails"].Work(ctx, n, 1,
			func(context.Context, *kvqueue.Job[string]) error { return nil })
	})
	time.Sleep(45 * time.Second)

	keep("jobs-queues", "", "No consumer")
	keep("jobs", "?queue=mails", "4 jobs mail provider: 503")
	keep("jobs-one", link("jobs", `class="id" href="(.*?)"`), "This job is waiting")
	keep("jobs-question", link("jobs", `href="(\?ask=cancel&amp;error.*?)"`), "belong to 3 lanes")
	keep("jobs-group", link("jobs", `class="err" href="(.*?)"`), "All errors")
	keep("jobs-lane", link("jobs", `(?s)id="longest".*?href="(.*?)"`), "in the lane acme")
	keep("jobs-paused", "?queue=webhooks&did=run&done=1&of=3&order=x", "2 jobs left alone")
	keep("jobs-found", "?queue=mails&find=elm", "Found jobs")
	keep("jobs-found-partly", "?queue=mails&find=body@cedar.example", "Partial match")
	keep("jobs-found-none", "?queue=mails&find=zoe", "No job has that text")
	keep("jobs-periodic", "?queue=mails&periodic=all", "0 9 * * * in Europe/Berlin")
	keep("jobs-one-periodic", link("jobs-periodic", `<td><a href="(.*?)"`), "Skip this run")
	for _, tab := range []string{"running", "dead", "done"} {
		keep("jobs-"+tab, "?queue=mails&tab="+tab, fmt.Sprint(tab, " jobs"))
	}
	keep("jobs-one-done", link("jobs-done", `class="id" href="(.*?)"`), "This job is done")
}
