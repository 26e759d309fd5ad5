//go:build heavy

package kvhost

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvqueue"
)

// running is a part that only runs.
type running func(context.Context, *kv.Node) error

func (running) Prepare(context.Context, *kv.Node) error     { return nil }
func (f running) Run(ctx context.Context, n *kv.Node) error { return f(ctx, n) }

// diary notes what happens in which order.
type diary struct {
	mu     sync.Mutex
	events []string
}

func (d *diary) note(event string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.events = append(d.events, event)
}

func (d *diary) has(t *testing.T, want ...string) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(d.events, want) {
		t.Errorf("got %q, want %q", d.events, want)
	}
}

// slow is a part that takes a second, and writes.
func (d *diary) slow(name string) kv.Part {
	return kv.PartFunc(func(ctx context.Context, n *kv.Node) error {
		time.Sleep(time.Second)
		d.note(name)
		return n.Set(ctx, []byte(name), nil)
	})
}

func TestPartsArePreparedBeforeAnyRuns(t *testing.T) {
	withHosts(t, func(c *hosts) {
		var d diary
		run := running(func(ctx context.Context, n *kv.Node) error {
			d.note("runs")
			n.Go(func(ctx context.Context) {
				<-ctx.Done()
				d.note("the node's task ends")
			})
			<-ctx.Done()
			time.Sleep(time.Second)
			d.note(fmt.Sprint("ends with ", n.Set(context.Background(), []byte("k"), nil)))
			return ctx.Err()
		})
		o := c.loneOptions()
		o.Parts = []kv.Part{run, d.slow("first")}
		ctx, cancel := context.WithCancel(c.Context())
		h, err := Start(ctx, o, d.slow("second"))
		must(c.T, err)
		defer h.Close()
		cancel() // it bounds only the call
		time.Sleep(5 * time.Second)
		d.has(c.T, "first", "second", "runs")
		if h.cfg.RaiseLevelAfter != time.Hour {
			c.Errorf("RaiseLevelAfter is %v, want that of Recommended", h.cfg.RaiseLevelAfter)
		}
		must(c.T, h.Close())
		d.has(c.T, "first", "second", "runs", "ends with <nil>", "the node's task ends")
	})
}

func TestPartsWaitThroughAnOutage(t *testing.T) {
	withHosts(t, func(c *hosts) {
		var d diary
		o, goOn := c.options("a"), make(chan struct{})
		o.Parts = []kv.Part{kv.PartFunc(func(ctx context.Context, n *kv.Node) error {
			d.note("try")
			<-goOn
			return n.Set(ctx, []byte("k"), nil)
		})}
		h := c.open(o)
		time.Sleep(5 * time.Second)
		d.has(c.T)
		c.start("b", "c")
		fails(c.T, h.Ready(c.within(5*time.Second)), kv.ErrRecovering, "part 1 of 1")
		if ready, live := probe(h, "/readyz"), probe(h, "/livez"); ready == 200 || live != 200 {
			c.Errorf("readyz is %d and livez %d", ready, live)
		}
		c.kill("b", "c")
		close(goOn)
		time.Sleep(25 * time.Second)
		c.start("b", "c")
		must(c.T, h.Ready(c.within(time.Minute)))
		d.has(c.T, "try", "try")
	})
}

func TestStartFailsWithAPart(t *testing.T) {
	withHosts(t, func(c *hosts) {
		var d diary
		broken, tries := errors.New("broken"), 0
		_, err := Start(c.within(time.Minute), c.loneOptions(),
			running(func(context.Context, *kv.Node) error { d.note("runs"); return nil }),
			kv.PartFunc(func(context.Context, *kv.Node) error {
				tries++
				return []error{kv.ErrOverloaded, kv.ErrUnconfirmed, broken}[tries-1]
			}), d.slow("later"))
		fails(c.T, err, broken, "part 2 of 3")
		d.has(c.T)

		_, err = Start(c.within(time.Second), c.loneOptions(),
			kv.PartFunc(func(ctx context.Context, _ *kv.Node) error { <-ctx.Done(); return nil }))
		fails(c.T, err, context.DeadlineExceeded, "is being prepared")

		q := kvqueue.New[int]("q", kvqueue.Options{})
		for _, wrong := range []kv.Part{nil, kv.PartFunc(nil), kvqueue.Worker(q, 1, nil),
			kvqueue.Periodic(q, "p", kvqueue.Schedule{Cron: "soon"}, 0)} {
			_, err = Start(c.within(time.Minute), c.loneOptions(), wrong)
			fails(c.T, err, kv.ErrInvalid)
		}
		c.startAlone() // the directory is free
	})
}

func TestFailedRunFailsLivez(t *testing.T) {
	withHosts(t, func(c *hosts) {
		broken := errors.New("ann@example.com is broken")
		h := c.startAlone(running(func(context.Context, *kv.Node) error { return nil }),
			running(func(context.Context, *kv.Node) error {
				time.Sleep(10 * time.Second)
				return broken
			}))
		if time.Sleep(time.Second); probe(h, "/livez") != http.StatusOK {
			c.Error("a part that is done fails livez")
		}
		time.Sleep(10 * time.Second)
		fails(c.T, h.Ready(c.Context()), broken)
		for _, path := range []string{"/livez", "/readyz"} {
			w := httptest.NewRecorder()
			h.Health().ServeHTTP(w, httptest.NewRequest("GET", path, nil))
			if text := w.Body.String(); w.Code != http.StatusServiceUnavailable ||
				!strings.Contains(text, "part 2 of 2") || strings.Contains(text, "ann@") {
				c.Errorf("%s answers %d %s", path, w.Code, text)
			}
		}
	})
}

// pointerRunner has Run only as a pointer.
type pointerRunner struct{ runs chan struct{} }

func (pointerRunner) Prepare(context.Context, *kv.Node) error { return nil }

func (p *pointerRunner) Run(context.Context, *kv.Node) error {
	close(p.runs)
	return nil
}

// otherRun has a Run that is for the service to call.
type otherRun struct{ kv.Part }

func (*otherRun) Run() {}

func TestAPartThatWouldNeverRunIsRefused(t *testing.T) {
	withHosts(t, func(c *hosts) {
		part := pointerRunner{make(chan struct{})}
		for _, value := range []kv.Part{part, struct{ pointerRunner }{part}} {
			_, err := Start(c.within(time.Minute), c.loneOptions(), value)
			fails(c.T, err, kv.ErrInvalid, "pointerRunner", "list a pointer")
		}
		c.startAlone(&part, otherRun{part}, &otherRun{part})
		<-part.runs
	})
}

func TestTheArchiveIsAPart(t *testing.T) {
	withHosts(t, func(c *hosts) {
		store := kvarchive.Dir(c.TempDir())
		for _, wrong := range []kv.Part{kvarchive.Part(nil, kvarchive.Options{}),
			kvarchive.Part(store, kvarchive.Options{Every: time.Nanosecond})} {
			_, err := Start(c.within(time.Minute), c.loneOptions(), wrong)
			fails(c.T, err, kv.ErrInvalid, "cannot be prepared")
		}
		h := c.startAlone(kvarchive.Part(store, kvarchive.Options{Name: "own"}))
		c.until("the archive has a cut", func() bool {
			a := h.Node().Status().Archive
			return a.Name == "own" && !a.LastCut.IsZero()
		})
	})
}

func TestTheStatusKnowsOfParts(t *testing.T) {
	withHosts(t, func(c *hosts) {
		prepared, broken := make(chan struct{}), make(chan struct{})
		c.adjust = func(o *Options) {
			if o.ID != "c" {
				return
			}
			o.Parts = []kv.Part{
				kv.PartFunc(func(context.Context, *kv.Node) error { <-prepared; return nil }),
				running(func(context.Context, *kv.Node) error {
					<-broken
					return errors.New("ann@example.com is broken")
				}),
			}
		}
		c.open(c.options("c"))
		c.start("a", "b")
		c.finds("a", `Verdict:busy.*InSync:true Healthy:false Settled:false Problems:\[\].*`+
			`c is not ready: part 1 of 2 is being prepared`)
		close(prepared)
		c.finds("a", allIsWell)
		close(broken)
		c.finds("a", `Verdict:watch.*Healthy:false.*part_failed.*part 2 of 2 has ended\. `)
	})
}

func TestCloseWaitsForTheGraceOfAWorker(t *testing.T) {
	withHosts(t, func(c *hosts) {
		q := kvqueue.New[int]("q", kvqueue.Options{Grace: 40 * time.Second})
		began := make(chan struct{})
		h := c.startAlone(kvqueue.Worker(q, 1,
			func(ctx context.Context, n *kv.Node, j *kvqueue.Job[int]) error {
				close(began)
				time.Sleep(35 * time.Second)
				_, err := n.Add(ctx, []byte("n"), int64(j.Value))
				return err
			}))
		must(c.T, h.Node().Transact(c.Context(), func(tx *kv.Tx) error { return q.Put(tx, 7) }))
		<-began
		c.close(loneID)
		n := c.startAlone().Node()
		c.count(loneID, 8)
		if left, err := kv.Collect(q.List(n.Reader(c.Context()), kvqueue.Filter{})); len(left) > 0 {
			c.Errorf("the job is left: %+v, %v", left, err)
		}
	})
}

func TestCloseGivesUpOnAPart(t *testing.T) {
	withHosts(t, func(c *hosts) {
		stuck := make(chan struct{})
		defer close(stuck)
		h := c.startAlone(running(func(context.Context, *kv.Node) error { <-stuck; return nil }))
		began := time.Now()
		time.AfterFunc(time.Second, func() {
			if probe(h, "/readyz") == http.StatusOK {
				c.Error("it is ready while it closes")
			}
		})
		if c.close(loneID); time.Since(began).Round(time.Second) != runTimeout {
			c.Errorf("Close has taken %v", time.Since(began))
		}
	})
}
