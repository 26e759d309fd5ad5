package hook

import (
	"context"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/wait"
)

// taskGrace is how long a node that closes waits for the functions of kv.Node.Go.
const taskGrace = 10 * time.Second

// tasks are the running functions of kv.Node.Go.
type tasks struct {
	*wait.Tasks
	ending sync.Once
	ended  *wait.Job
	until  time.Time // when the node stops waiting
}

// Go starts f as a task of a *kv.Node.
func Go(n interface{ inner() Inside }, f func(context.Context)) { n.inner().tasks.Go(f) }

// EndTasks cancels the tasks of a *kv.Node, and waits for them. It gives up taskGrace after its
// first call, because a task may wait for a request that only closing the node ends. It leaves half
// of ctx's time to the caller.
func EndTasks(ctx context.Context, n interface{ inner() Inside }) {
	t := n.inner().tasks
	t.ending.Do(func() {
		t.Cancel()
		t.until = time.Now().Add(taskGrace)
		t.ended = wait.Start(func() error { t.Wait(); return nil })
	})
	limit := time.Until(t.until)
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/2)
	}
	t.ended.Ends(limit)
}
