//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

var minutely = Schedule{Every: time.Minute}

// billing is a service whose schedules run each minute. The value of each is its name.
type billing struct {
	*testing.T
	hosts *kvtest.Hosts
	q     *Queue[string]
	began time.Time
	// parts returns those that a host gets at its next start.
	parts func(host int) []kv.Part

	mu   sync.Mutex
	runs []string // such as "invoices 3", for the third minute
	log  strings.Builder
}

func newBilling(t *testing.T) *billing {
	return &billing{T: t, q: New[string]("bills", Options{}), began: time.Now()}
}

// withBilling starts hosts of a release that has the schedule "invoices".
func withBilling(t *testing.T, hosts int, f func(*billing)) {
	kvtest.Bubble(t, func(t *testing.T) {
		b := newBilling(t)
		b.release("invoices")
		b.hosts = kvtest.NewHosts(t, hosts, kvtest.WithHostOptions(func(i int, o *kvhost.Options) {
			o.Parts = b.parts(i)
			o.Logger = hclog.New(&hclog.LoggerOptions{Output: b, Level: hclog.Warn})
		}))
		f(b)
	})
}

func (b *billing) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.log.Write(line)
}

func (b *billing) bill(ctx context.Context, n *kv.Node, j *Job[string]) error {
	err := n.Transact(ctx, j.Done)
	if err != nil && !errors.Is(err, kv.ErrUnconfirmed) {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runs = append(b.runs, fmt.Sprint(j.Value, " ", j.Period.Sub(b.began).Minutes()))
	return nil
}

func (b *billing) partsWith(schedules ...string) []kv.Part {
	parts := []kv.Part{Worker(b.q, 2, b.bill)}
	for _, name := range schedules {
		parts = append(parts, Periodic(b.q, name, minutely, name))
	}
	return parts
}

// release makes all later starts declare some schedules.
func (b *billing) release(schedules ...string) {
	b.parts = func(int) []kv.Part { return b.partsWith(schedules...) }
}

// until sleeps until some minutes after the beginning.
func (b *billing) until(minutes float64) {
	time.Sleep(time.Until(b.began.Add(time.Duration(minutes * float64(time.Minute)))))
}

// hasRun checks the runs since its last call.
func (b *billing) hasRun(want ...string) {
	b.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	slices.Sort(b.runs)
	if !slices.Equal(b.runs, want) {
		b.Fatalf("got the runs %q, want %q", b.runs, want)
	}
	b.runs = nil
}

func (b *billing) hasHeld(n *kv.Node, want ...string) {
	b.Helper()
	var held []string
	for r, err := range b.q.Schedules(n.Reader(b.Context())) {
		must(b, err)
		if r.Held {
			held = append(held, r.Name)
		}
	}
	if !slices.Equal(held, want) {
		b.Fatalf("got the held schedules %q, want %q", held, want)
	}
}

// hasDead checks the dead letters, and returns their IDs.
func (b *billing) hasDead(n *kv.Node, want ...string) (ids []string) {
	b.Helper()
	var dead []string
	for j, err := range b.q.Dead(n.Reader(b.Context()), "") {
		must(b, err)
		dead = append(dead, j.Value)
		ids = append(ids, j.ID)
	}
	if !slices.Equal(dead, want) {
		b.Fatalf("got the dead letters %q, want %q", dead, want)
	}
	return ids
}

// addClient starts a client host with some parts, and leaves the other hosts theirs.
func (b *billing) addClient(parts ...kv.Part) int {
	host, others := b.hosts.Len(), b.parts
	b.parts = func(i int) []kv.Part {
		if i == host {
			return parts
		}
		return others(i)
	}
	return b.hosts.AddWorker()
}

func (b *billing) hasLogged(want string) {
	b.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !strings.Contains(b.log.String(), want) {
		b.Fatalf("got the log %s, want %q", &b.log, want)
	}
}

// startProgram does on a node what a host does at the start of a program.
func (b *billing) startProgram(n *kv.Node, schedules ...string) {
	ctx, start := periodic.Begin(b.Context(), n)
	for _, name := range schedules {
		must(b, Periodic(b.q, name, minutely, name).Prepare(ctx, n))
	}
	must(b, start.Accept(ctx))
}

func (b *billing) work(n *kv.Node) {
	work(n, b.q, 1, func(ctx context.Context, j *Job[string]) error { return b.bill(ctx, n, j) })
}
