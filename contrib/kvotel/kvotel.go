// Package kvotel makes an OpenTelemetry span of each call of a node, by the semantic conventions
// for database clients. The span says where the time went.
//
//	options.Node.Trace = kvotel.Trace(otel.GetTracerProvider(), kvotel.Options{})
//
// A span has a name such as "Transact users", and an event for each wait. Besides the standard db.*
// attributes and error.type, it has hessonite.runs (how often a transaction's function ran), and
// its longest wait as hessonite.wait.cause, .node and .duration.
//
// With [Jobs], each attempt of a job of package kvqueue is a span in the trace that has enqueued
// the job. Give the tracer to producers and consumers:
//
//	tracer := kvotel.Jobs(otel.GetTracerProvider(), kvotel.JobsOptions{})
//	mails := kvqueue.New[string]("mails", kvqueue.Options{Tracer: tracer})
package kvotel

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/hessonite/kv"
)

const scope = "github.com/hessonite/kv/contrib/kvotel"

// Options configure Trace.
type Options struct {
	// Namespace becomes db.namespace. Use the cluster's name if a service has several.
	Namespace string
	// Keys adds db.query.text, with the first 200 bytes of the call's key, and the text of errors.
	// Without it no key leaves the process, but the names of tables and queues do.
	Keys bool
	// Orphans also makes spans of calls whose context has none, such as those with which a queue or
	// a lock renews its lease. Each begins a trace of its own.
	Orphans bool
}

// Trace returns a hook for kv.Options.Trace. Each span is a child of the one in the caller's
// context. It is made when the call has ended, with the times of the call.
func Trace(provider trace.TracerProvider, o Options) func(context.Context, kv.Call) {
	tracer := provider.Tracer(scope)
	return func(ctx context.Context, c kv.Call) {
		if !o.Orphans && !trace.SpanContextFromContext(ctx).IsValid() {
			return
		}
		name, attributes := o.describe(c)
		_, span := tracer.Start(ctx, name, trace.WithTimestamp(c.Began),
			trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(attributes...))
		if span.IsRecording() {
			o.addOutcome(span, c)
		}
		span.End(trace.WithTimestamp(c.Began.Add(c.Took)))
	}
}

// describe returns the name of a span, and the attributes that a sampler may go by.
func (o Options) describe(c kv.Call) (name string, attributes []attribute.KeyValue) {
	add := func(key, value string) {
		if value != "" {
			attributes = append(attributes, attribute.String(key, value))
		}
	}
	collection := collectionOf(c.Key[:len(c.Key)-c.Unshared]) // only if all keys belong to it
	add("db.system.name", "hessonite")
	add("db.operation.name", c.Op)
	add("db.namespace", o.Namespace)
	add("db.collection.name", collection)
	if o.Keys {
		add("db.query.text", fmt.Sprintf("%s %+q", c.Op, c.Key[:min(len(c.Key), 200)]))
	}
	if collection == "" {
		collection = o.Namespace
	}
	return strings.TrimSpace(c.Op + " " + collection), attributes
}

func (o Options) addOutcome(span trace.Span, c kv.Call) {
	if c.Runs > 0 {
		span.SetAttributes(attribute.Int("hessonite.runs", c.Runs))
	}
	for i, w := range c.Waits {
		wait := []attribute.KeyValue{
			attribute.String("hessonite.wait.cause", string(w.For)),
			attribute.String("hessonite.wait.node", w.Node),
			attribute.Float64("hessonite.wait.duration", w.Took.Seconds()),
		}
		if i == 0 { // the longest is on the span too, so that traces can be searched by it
			span.SetAttributes(wait...)
		}
		span.AddEvent("hessonite.wait", trace.WithAttributes(wait...),
			trace.WithTimestamp(c.Began))
	}
	if c.Err == nil || c.Failure == "not_found" {
		return
	}
	text := c.Failure
	if o.Keys {
		text = strings.ToValidUTF8(c.Err.Error(), "?") // an exporter drops a batch that is no UTF-8
	}
	span.SetAttributes(attribute.String("error.type", c.Failure))
	span.SetStatus(codes.Error, text)
}

// collectionOf returns the name of the table or queue that a key belongs to, or "".
func collectionOf(key []byte) string {
	parts := bytes.SplitN(key, []byte("/"), 3)
	if len(parts) < 3 || !slices.Contains([]string{"kvtable", "kvqueue"}, string(parts[0])) {
		return ""
	}
	return strings.ToValidUTF8(string(parts[1][:min(len(parts[1]), 100)]), "?")
}
