package compat

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
)

// checkNotices works on the queue "notices", whose consumer and only job had the type ownedTicket.
// Only the queue's history of types tells that assignedTicket renames a field, so that the job must
// not run without it.
func (s *State) checkNotices(ctx context.Context, t testing.TB, n *kv.Node) {
	t.Helper()
	if !s.Notices {
		return
	}
	q := kvqueue.New[assignedTicket]("notices", kvqueue.Options{Tries: 1})
	var consumer sync.WaitGroup
	defer consumer.Wait()
	working, stop := context.WithCancel(ctx)
	defer stop()
	consumer.Go(func() {
		err := q.Work(working, n, 1, func(context.Context, *kvqueue.Job[assignedTicket]) error {
			return errors.New("the handler has run")
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the consumer of the notices: %v", err)
		}
	})
	for ; ; time.Sleep(100 * time.Millisecond) {
		dead, err := kv.Collect(q.Dead(n.Reader(ctx), ""))
		must(t, err) // also when ctx has ended
		if len(dead) == 0 {
			continue
		}
		why := dead[0].Error
		if !strings.Contains(why, "owner") || !strings.Contains(why, "assignee") {
			t.Errorf("the notice has died of %q, which does not name both fields", why)
		}
		return
	}
}
