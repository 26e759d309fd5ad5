//go:build heavy

package apitest

import (
	"context"
	"iter"
	"slices"
	"sync"
	"testing"

	"github.com/hessonite/kv"
)

// listener takes the events of a watch as they come, in a goroutine of its own.
type listener struct {
	t      *testing.T
	mu     sync.Mutex
	events []kv.Event
	err    error
}

func listen(
	t *testing.T, n *kv.Node, prefix string, from kv.Position, opts ...kv.WatchOption,
) *listener {
	return listenTo(t, func(ctx context.Context) iter.Seq2[kv.Event, error] {
		return n.Watch(ctx, []byte(prefix), from, opts...)
	})
}

func listenTo(t *testing.T, watch func(context.Context) iter.Seq2[kv.Event, error]) *listener {
	l := &listener{t: t}
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		for e, err := range watch(t.Context()) {
			l.mu.Lock()
			if l.err = err; err == nil {
				l.events = append(l.events, e)
			}
			l.mu.Unlock()
		}
	})
	return l
}

// take returns the events since the last call, and the error that has ended the watch.
func (l *listener) take() ([]kv.Event, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	events := l.events
	l.events = nil
	return events, l.err
}

// has checks the keys of the events since the last call.
func (l *listener) has(keys ...string) {
	l.t.Helper()
	events, err := l.take()
	var got []string
	for _, e := range events {
		got = append(got, string(e.Key))
	}
	if err != nil || !slices.Equal(got, keys) {
		l.t.Fatalf("events %.200q, error %v; want %.200q", got, err, keys)
	}
}
