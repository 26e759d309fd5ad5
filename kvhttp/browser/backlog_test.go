package browser

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
)

var backlogs = []int{1000, 15_000, 200_000}

// backlog is a paused queue on a host with a disk. 60 of its jobs fail. Half of the others have one
// of 100 lanes.
type backlog struct {
	testing.TB
	n    *kv.Node
	q    *kvqueue.Queue[mail]
	page http.Handler
	jobs int
}

func newBacklog(t testing.TB) *backlog {
	h, err := kvhost.Start(t.Context(), kvhost.Options{Dir: t.TempDir()})
	must(t, err)
	t.Cleanup(func() { must(t, h.Close()) })
	b := &backlog{TB: t, n: h.Node(),
		page: kvhttp.Jobs(h.Node(), kvhttp.JobsOptions{Admit: anybody}),
		q: kvqueue.New[mail]("mails", kvqueue.Options{
			Backoff: func(int) time.Duration { return 24 * time.Hour }})}
	b.n.Go(func(ctx context.Context) {
		_ = b.q.Work(ctx, b.n, 8, func(context.Context, *kvqueue.Job[mail]) error {
			return errors.New("503 try later")
		})
	})
	b.growTo(60)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for poll := time.Tick(20 * time.Millisecond); ; <-poll {
		s, err := b.q.Stats(ctx, b.n)
		if must(t, err); s.Failing == 60 && s.Running == 0 {
			break
		}
	}
	must(t, b.n.Transact(ctx, func(tx *kv.Tx) error { b.q.Pause(tx); return nil }))
	return b
}

func (b *backlog) growTo(jobs int) {
	for b.jobs < jobs {
		end := min(jobs, b.jobs+500)
		must(b, b.n.Transact(b.Context(), func(tx *kv.Tx) (err error) {
			for i := b.jobs; i < end; i++ {
				var lane []kvqueue.PutOption
				if i%2 == 0 {
					lane = append(lane, kvqueue.Lane(fmt.Sprint("tenant-", i/2%100)))
				}
				m := mail{fmt.Sprintf("user%d@example.com", i), "invoice"}
				err = errors.Join(err, b.q.Put(tx, m, lane...))
			}
			return err
		}))
		b.jobs = end
	}
}

func TestJobsAreCountedAndListedAlikeAtAnyBacklog(t *testing.T) {
	b := newBacklog(t)
	o := &operator{T: t, url: serve(t, b.page)}
	for i, waiting := range []string{"1,000", "15,000", "100,060+"} {
		b.growTo(backlogs[i])
		o.tab = tab(t)
		o.open(o.url + "?queue=mails")
		o.sees("Failing 60", "1 TO 50 OF 60 FAILING JOBS", "60 jobs 503 try later", "!lower bounds")
		o.click("#list", "More jobs")
		o.sees("51 TO 60 OF 60 FAILING JOBS")
		holds(t, o.tab, `document.querySelectorAll(".jobs li").length == 10`, `scrollY > 0`,
			`document.title == "Failing jobs, page 2 – mails"`)
		o.click(".tabs", "Waiting")
		o.sees("Waiting "+waiting, "1 TO 50 OF "+waiting+" WAITING JOBS")
		holds(t, o.tab, `document.querySelectorAll(".jobs li").length == 50`)
	}
}

// BenchmarkJobsAtABacklog measures the views of the page, each of which should take less than a
// second.
func BenchmarkJobsAtABacklog(b *testing.B) {
	queue := newBacklog(b)
	for _, size := range backlogs {
		queue.growTo(size)
		for _, view := range []string{"", "queue=mails", "queue=mails&tab=waiting",
			"queue=mails&lane=tenant-7", "queue=mails&find=nobody",
			"queue=mails&tab=failing&ask=run"} {
			b.Run(fmt.Sprint(size, "/", view), func(b *testing.B) {
				for b.Loop() {
					w := httptest.NewRecorder()
					queue.page.ServeHTTP(w, httptest.NewRequest("GET", "/?"+view, nil))
					if w.Code != http.StatusOK {
						b.Fatal(w.Body)
					}
				}
			})
		}
	}
}
