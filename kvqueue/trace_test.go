//go:build heavy

package kvqueue

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

type traceKey struct{}

// diaryTracer notes each try at its end. It panics where the trace says so.
type diaryTracer struct{ *diary }

func (diaryTracer) Inject(ctx context.Context) string { return ctx.Value(traceKey{}).(string) }

func (d diaryTracer) Start(ctx context.Context, t Try) (context.Context, func(error)) {
	if t.Trace == "panics at the start" {
		panic(t.Trace)
	}
	return context.WithValue(ctx, traceKey{}, t.Trace), func(err error) {
		if t.Trace == "panics at the end" {
			panic(t.Trace)
		}
		d.note(t.Queue, t.Number, t.Trace, err)
	}
}

func putTraced(t *testing.T, n *kv.Node, q *Queue[int], trace string, opts ...PutOption) {
	ctx := context.WithValue(t.Context(), traceKey{}, trace)
	must(t, n.Transact(ctx, func(tx *kv.Tx) error { return q.Put(tx, 0, opts...) }))
}

func TestEachTryHasTheTraceOfThePut(t *testing.T) {
	forEachKind(t, func(t *testing.T, n *kv.Node, kind func(string) PutOption) {
		d := newDiary()
		q := New[int]("q", Options{Backoff: steady, Tracer: diaryTracer{d}})
		putTraced(t, n, q, "sign-up", kind("key"))
		if got := list(t, n, q, Filter{})[0].Trace; got != "sign-up" {
			t.Errorf("got the trace %q", got)
		}
		results := []error{errors.New("503"), Snooze(time.Second)}
		work(n, q, 1, func(ctx context.Context, j *Job[int]) (err error) {
			if got := ctx.Value(traceKey{}); got != "sign-up" {
				t.Errorf("got the trace %q in the handler", got)
			} else if len(results) == 0 {
				return n.Transact(ctx, j.Done)
			}
			err, results = results[0], results[1:]
			return err
		})
		time.Sleep(5 * time.Second)
		d.has(t, "0s q 1 sign-up 503", "2s q 2 sign-up <nil>", "3s q 2 sign-up <nil>")
	})
}

func TestABadTracerHarmsNoJob(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		d := newDiary()
		q := New[int]("q", Options{Tracer: diaryTracer{d}})
		for _, trace := range []string{"panics at the start", "panics at the end",
			strings.Repeat("x", MaxTraceSize+1)} {
			putTraced(t, n, q, trace)
		}
		work(n, q, 1, func(context.Context, *Job[int]) error { return nil })
		time.Sleep(time.Second)
		d.has(t, "0s q 1  <nil>")
		if s := stats(t, n, q); s != (Stats{Consumers: 1}) {
			t.Errorf("got %+v", s)
		}
	})
}
