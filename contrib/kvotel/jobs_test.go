package kvotel_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/kvotel"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

func TestAJobContinuesTheTraceOfItsPut(t *testing.T) {
	for _, o := range []kvotel.JobsOptions{{}, {OwnTraces: true, Errors: true}} {
		kvtest.Bubble(t, func(t *testing.T) {
			s := open(t, 1, kvotel.Options{})
			n := s.Node(0)
			q := kvqueue.New[int]("mails", kvqueue.Options{Tracer: kvotel.Jobs(s.provider, o)})
			put, _ := s.request(func(ctx context.Context) {
				_ = n.Transact(ctx, func(tx *kv.Tx) error { return q.Put(tx, 1) })
			})
			ctx, stop := context.WithTimeout(t.Context(), 2*time.Second)
			defer stop()
			_ = q.Work(ctx, n, 1, func(ctx context.Context, j *kvqueue.Job[int]) error {
				if j.Try == 1 {
					return errors.New("secret")
				}
				return n.Set(ctx, []byte("sent"), nil)
			})
			spans := map[string][]sdk.ReadOnlySpan{}
			for _, span := range s.recorder.Ended() {
				spans[span.Name()] = append(spans[span.Name()], span)
			}
			tries, request := spans["process mails"], put.Parent()
			if len(tries) != 2 || len(spans["Set"]) != 1 ||
				!spans["Set"][0].Parent().Equal(tries[1].SpanContext()) {
				t.Fatalf("got %v, want two tries, and a Set within the second", spans)
			}
			for _, try := range tries {
				if (try.Parent().SpanID() == request.SpanID()) == o.OwnTraces ||
					(try.SpanContext().TraceID() == request.TraceID()) == o.OwnTraces ||
					try.Links()[0].SpanContext.SpanID() != request.SpanID() {
					t.Errorf("%+v: got the parent %v and %v", o, try.Parent(), try.Links())
				}
			}
			if failed := tries[0].Status(); failed.Code != codes.Error ||
				(failed.Description == "secret") != o.Errors ||
				tries[1].Status().Code != codes.Unset {
				t.Errorf("%+v: got %v and %v", o, failed, tries[1].Status())
			}
		})
	}
}
