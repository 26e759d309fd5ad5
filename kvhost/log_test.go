//go:build heavy

package kvhost

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/transport"
)

// printout collects the lines of a log.
type printout struct {
	mu   sync.Mutex
	text strings.Builder
}

func (p *printout) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.Write(b)
}

// take returns what was printed since the last call.
func (p *printout) take() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.text.Reset()
	return p.text.String()
}

// has checks that all the words were printed since the last call.
func (p *printout) has(t *testing.T, words ...string) {
	t.Helper()
	text := p.take()
	for _, word := range words {
		if !strings.Contains(text, word) {
			t.Errorf("%q is missing in the log:\n%s", word, text)
		}
	}
}

func (p *printout) isEmpty(t *testing.T, after string) {
	t.Helper()
	if text := p.take(); text != "" {
		t.Errorf("after %s:\n%s", after, text)
	}
}

// defaultLog catches what slog.Default() prints. The test must not be parallel.
func defaultLog(t *testing.T) *printout {
	p, before := new(printout), log.Writer()
	log.SetOutput(p)
	t.Cleanup(func() { log.SetOutput(before) })
	return p
}

// startService calls Start for hosts on the network, all at once.
func (c *hosts) startService(ctx context.Context, ids ...string) error {
	var mu sync.Mutex
	return inParallel(ids, func(id string) error {
		end, err := c.net.Listen(transport.MemoryOptions{
			NodeID: cluster.NodeID(id), ClusterID: "orders", Addr: id + ":1"})
		if err != nil {
			return err
		}
		o := c.options(id)
		o.Transport = end
		h, err := Start(ctx, o)
		if err != nil {
			return errors.Join(err, end.Close())
		}
		h.ownsTransport = true
		c.Cleanup(func() { must(c.T, h.Close()) })
		mu.Lock()
		defer mu.Unlock()
		c.up[id] = h
		return nil
	})
}

// ordinaryParts are those of a service in which nothing goes wrong.
func ordinaryParts(t *testing.T) []kv.Part {
	q := kvqueue.New[int]("q", kvqueue.Options{})
	return []kv.Part{
		kvqueue.Worker(q, 2, func(context.Context, *kv.Node, *kvqueue.Job[int]) error { return nil }),
		// A restart is shorter than this period. A skipped one would be worth a warning.
		kvqueue.Periodic(q, "tick", kvqueue.Schedule{Every: 10 * time.Second}, 0),
		kvarchive.Part(kvarchive.Dir(t.TempDir()), kvarchive.Options{}),
	}
}

func TestAnOrdinaryDayAlonePrintsNothing(t *testing.T) {
	out := defaultLog(t)
	withHosts(t, func(c *hosts) {
		parts := ordinaryParts(c.T)
		for round, start := range []string{"a first start", "a restart"} {
			h := c.startAlone(parts...)
			c.count(loneID, int64(round+1))
			time.Sleep(12 * time.Second)
			out.isEmpty(c.T, start)
			must(c.T, h.Close())
			out.isEmpty(c.T, "a stop")
		}
	})
}

func TestAnOrdinaryDayOnThreeHostsPrintsNothing(t *testing.T) {
	testkit.Slow(t)
	out := defaultLog(t)
	withHosts(t, func(c *hosts) {
		ids, parts := []string{"a", "b", "c"}, ordinaryParts(c.T)
		c.adjust = func(o *Options) { o.Parts = parts }
		for round, start := range []string{"a first start", "a restart"} {
			must(c.T, c.startService(c.within(time.Minute), ids...))
			c.count("a", int64(round+1))
			time.Sleep(12 * time.Second)
			out.isEmpty(c.T, start)

			for _, id := range ids {
				must(c.T, c.up[id].Close())
				time.Sleep(time.Second)
				must(c.T, c.startService(c.within(time.Minute), id))
				c.finds(id, "Healthy:true")
				c.until("all hosts know that", func() bool {
					view := func(id string) uint64 { return c.up[id].Node().View().Version }
					return view("a") == view("b") && view("b") == view("c")
				})
			}
			time.Sleep(12 * time.Second)
			out.isEmpty(c.T, "a rolling restart")

			must(c.T, inParallel(ids, func(id string) error { return c.up[id].Close() }))
			out.isEmpty(c.T, "a stop")
		}
	})
}

func TestAFailoverPrintsAFewLines(t *testing.T) {
	testkit.Slow(t)
	out := defaultLog(t)
	withHosts(t, func(c *hosts) {
		parts := ordinaryParts(c.T)
		c.adjust = func(o *Options) { o.Parts = parts }
		must(c.T, c.startService(c.within(time.Minute), "a", "b", "c"))
		c.count("a", 1)
		primary, other, _ := c.roles()
		c.kill(primary)
		c.count(other, 2)
		time.Sleep(2 * time.Minute)
		text := out.take()
		c.Log(text)
		if lines := strings.Count(text, "\n"); lines == 0 || lines > 10 {
			c.Errorf("got %d lines", lines)
		}
	})
}

func TestStartLogsWhatNeedsAPerson(t *testing.T) {
	out := defaultLog(t)
	withHosts(t, func(c *hosts) {
		noDir := filepath.Join(c.TempDir(), "file")
		must(c.T, os.WriteFile(noDir, nil, 0o600))
		q := kvqueue.New[int]("invoices", kvqueue.Options{})
		parts := []kv.Part{kvarchive.Part(kvarchive.Dir(noDir), kvarchive.Options{}),
			kvqueue.Worker(q, 1, func(context.Context, *kv.Node, *kvqueue.Job[int]) error {
				panic("a slip")
			})}
		h := c.startAlone(parts...)
		must(c.T, h.Node().Transact(c.Context(), func(tx *kv.Tx) error { return q.Put(tx, 1) }))
		time.Sleep(time.Second)
		must(c.T, h.Close())
		out.has(c.T, "has panicked", "queue=invoices", "a cut of the archive has failed")

		own, o := new(printout), c.loneOptions()
		o.Log = slog.New(slog.NewTextHandler(own, nil))
		h, err := Start(c.within(time.Minute), o, parts...)
		must(c.T, err)
		time.Sleep(5 * time.Second)
		must(c.T, h.Close())
		own.has(c.T, "has panicked", "level=INFO")
		out.isEmpty(c.T, "a start with a log of its own")
	})
}

func TestAStartThatWaitsSaysForWhat(t *testing.T) {
	out := defaultLog(t)
	withHosts(t, func(c *hosts) {
		fails(c.T, c.startService(c.within(11*time.Second), "a"), context.DeadlineExceeded)
		out.has(c.T, "still waiting", "for=10s", "b:1", "c:1")

		_, err := Start(c.within(80*time.Second), c.loneOptions(),
			kv.PartFunc(func(ctx context.Context, _ *kv.Node) error { <-ctx.Done(); return nil }))
		fails(c.T, err, context.DeadlineExceeded)
		text := out.take()
		if strings.Count(text, "is being prepared") != 2 || strings.Contains(text, "recovering") {
			c.Errorf("want two lines about the part, and none about a replica, got:\n%s", text)
		}
	})
}
