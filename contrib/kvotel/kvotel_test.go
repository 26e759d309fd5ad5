package kvotel_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/kvotel"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvlock"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

func Example() {
	var options kvhost.Options
	options.Node.Trace = kvotel.Trace(otel.GetTracerProvider(), kvotel.Options{})
}

func ExampleJobs() {
	tracer := kvotel.Jobs(otel.GetTracerProvider(), kvotel.JobsOptions{})
	mails := kvqueue.New[string]("mails", kvqueue.Options{Tracer: tracer})
	_ = mails
}

type service struct {
	*kvtest.Hosts
	t        *testing.T
	recorder *tracetest.SpanRecorder
	provider *sdk.TracerProvider
}

func open(t *testing.T, hosts int, o kvotel.Options) *service {
	s := &service{t: t, recorder: tracetest.NewSpanRecorder()}
	s.provider = sdk.NewTracerProvider(sdk.WithSpanProcessor(s.recorder))
	s.Hosts = kvtest.NewHosts(t, hosts, kvtest.WithOptions(func(_ int, node *kv.Options) {
		node.Trace = kvotel.Trace(s.provider, o)
	}))
	return s
}

// request runs f within a span, and returns the first child of that, also as text.
func (s *service) request(f func(context.Context)) (sdk.ReadOnlySpan, string) {
	s.t.Helper()
	ctx, parent := s.provider.Tracer("test").Start(s.t.Context(), "request")
	f(ctx)
	parent.End()
	for _, span := range s.recorder.Ended() {
		if span.Parent().Equal(parent.SpanContext()) {
			text := span.Name() + ": " + span.Status().Description
			for _, a := range span.Attributes() {
				text += fmt.Sprintf(" %s=%s", a.Key, a.Value.String())
			}
			return span, text
		}
	}
	s.t.Fatal("the request has no child")
	return nil, ""
}

func (s *service) want(text string, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			s.t.Errorf("the span lacks %q: %s", part, text)
		}
	}
}

func TestSpanShowsTheReplicaWithTheSlowDisk(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		s, k := open(t, 3, kvotel.Options{}), []byte("k")
		slow, caller := (s.Primary(k)+1)%3, (s.Primary(k)+2)%3
		s.SlowDisk(slow, 200*time.Millisecond)
		span, text := s.request(func(ctx context.Context) { _ = s.Node(caller).Set(ctx, k, nil) })
		s.want(text, "Set: ", "db.system.name=hessonite", "wait.cause=replica",
			"wait.node="+kvtest.ID(slow), "wait.duration=0.")
		if took := span.EndTime().Sub(span.StartTime()); took < 200*time.Millisecond {
			t.Error(took)
		}
	})
}

func TestSpanShowsAHeldLock(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		s, k := open(t, 3, kvotel.Options{}), []byte("k")
		locked, runs := make(chan struct{}), 0
		var holder sync.WaitGroup
		defer holder.Wait()
		holder.Go(func() {
			_ = s.Node(0).Transact(t.Context(), func(tx *kv.Tx) error {
				_, _ = tx.Get(k)
				if tx.Set(k, nil); runs < 2 { // from the third run on, it takes locks
					runs++
					return s.Node(0).Set(t.Context(), k, nil)
				}
				time.Sleep(time.Millisecond) // so that it is the older one
				close(locked)
				time.Sleep(300 * time.Millisecond)
				return nil
			})
		})
		<-locked
		_, text := s.request(func(ctx context.Context) {
			_ = s.Node(1).Transact(ctx, func(tx *kv.Tx) error { tx.Set(k, nil); return nil })
		})
		s.want(text, "Transact: ", "wait.cause=lock", "wait.duration=0.3")
	})
}

func TestKeysAppearOnlyIfAskedFor(t *testing.T) {
	for _, keys := range []bool{false, true} {
		kvtest.Bubble(t, func(t *testing.T) {
			s, k := open(t, 1, kvotel.Options{Keys: keys}), []byte("secret")
			n := s.Node(0)
			span, _ := s.request(func(ctx context.Context) { _, _ = n.Get(ctx, k) })
			if span.Status().Code != codes.Unset {
				t.Error("a missing key is an error")
			}
			span, text := s.request(func(ctx context.Context) { _ = n.CompareAndSet(ctx, k, k, k) })
			s.want(text, "error.type=conflict")
			if strings.Contains(text, "secret") != keys || span.Status().Code != codes.Error {
				t.Error(text)
			}
		})
	}
}

func TestTablesAndLocksAreSeen(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		s := open(t, 1, kvotel.Options{})
		n := s.Node(0)
		users := kvtable.New("users", func(u string) kvtable.Key { return kvtable.K(u) })
		if err := users.Prepare(t.Context(), n); err != nil || len(s.recorder.Ended()) > 0 {
			t.Fatal("calls outside a request have spans, or fail:", err)
		}
		_, text := s.request(func(ctx context.Context) {
			_ = n.Transact(ctx, func(tx *kv.Tx) error { return users.Put(tx, "ann") })
		})
		s.want(text, "Transact users: ", "db.collection.name=users", "hessonite.runs=1")
		teams := kvtable.New("teams", func(u string) kvtable.Key { return kvtable.K(u) })
		if err := teams.Prepare(t.Context(), n); err != nil {
			t.Fatal(err)
		}
		_, text = s.request(func(ctx context.Context) {
			_ = n.Transact(ctx, func(tx *kv.Tx) error {
				_ = users.Put(tx, "bob")
				return teams.Put(tx, "red")
			})
		})
		if s.want(text, "Transact"); strings.Contains(text, "users") {
			t.Errorf("a transaction on two tables has the wrong name: %s", text)
		}
		s.request(func(ctx context.Context) {
			lock, err := kvlock.TryAcquire(ctx, n, "job", time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			_ = lock.Release(ctx)
		})
	})
}
