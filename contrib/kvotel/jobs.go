package kvotel

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/hessonite/kv/kvqueue"
)

// JobsOptions configure Jobs.
type JobsOptions struct {
	// OwnTraces makes each try begin a trace, which only links to the span that has put the job. It
	// suits a request that puts very many jobs, and jobs that put their own successors.
	OwnTraces bool
	// Errors adds the text of a handler's error, which may contain users' data.
	Errors bool
}

// Jobs returns a tracer for kvqueue.Options.Tracer. Each try of a job becomes a span, by the
// semantic conventions for messaging. Its parent is the span in the context of the transaction that
// has put the job, and the handler's context has it. Baggage is not stored.
func Jobs(provider trace.TracerProvider, o JobsOptions) kvqueue.Tracer {
	return jobTracer{provider.Tracer(scope), o}
}

type jobTracer struct {
	tracer trace.Tracer
	JobsOptions
}

// A job stores the two headers of W3C's Trace Context, with a space between them.
const parentHeader, stateHeader = "traceparent", "tracestate"

func (jobTracer) Inject(ctx context.Context) string {
	headers := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, headers)
	both := headers[parentHeader] + " " + headers[stateHeader]
	if len(both) <= kvqueue.MaxTraceSize {
		return strings.TrimSpace(both)
	}
	return headers[parentHeader]
}

func (j jobTracer) Start(ctx context.Context, t kvqueue.Try) (context.Context, func(error)) {
	parent, state, _ := strings.Cut(t.Trace, " ")
	put := trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(),
		propagation.MapCarrier{parentHeader: parent, stateHeader: state}))
	opts := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(
			attribute.String("messaging.system", "hessonite"),
			attribute.String("messaging.operation.name", "process"),
			attribute.String("messaging.operation.type", "process"),
			attribute.String("messaging.destination.name", t.Queue),
			attribute.String("messaging.message.id", t.ID),
			attribute.Int("hessonite.try", t.Number))}
	if put.IsValid() {
		opts = append(opts, trace.WithLinks(trace.Link{SpanContext: put}))
	}
	if j.OwnTraces {
		put = trace.SpanContext{}
	}
	// This also hides a span in the context of Work, which would be the parent of all jobs.
	ctx, span := j.tracer.Start(trace.ContextWithSpanContext(ctx, put), "process "+t.Queue, opts...)
	return ctx, func(err error) {
		defer span.End()
		if err == nil {
			return
		}
		span.SetAttributes(attribute.String("error.type", "_OTHER"))
		span.SetStatus(codes.Error, "")
		if j.Errors {
			span.SetStatus(codes.Error, strings.ToValidUTF8(err.Error(), "?"))
		}
	}
}
