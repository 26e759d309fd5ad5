package hook

import (
	"context"
	"time"

	"github.com/hessonite/kv/internal/wait"
)

// taskGrace is how long a node that closes waits for the functions of kv.Node.Go.
const taskGrace = 10 * time.Second

// tasks are the running functions of kv.Node.Go.
type tasks struct {
	*wait.Tasks
	ending wait.Once
}

// Go starts f as a task of a *kv.Node.
func Go(n interface{ inner() Inside }, f func(context.Context)) { n.inner().tasks.Go(f) }

// EndTasks cancels the tasks of a *kv.Node, and waits for them. It gives up after taskGrace,
// because a task may wait for a request that only closing the node ends.
func EndTasks(n interface{ inner() Inside }) {
	t := n.inner().tasks
	t.ending.Do(func() {
		t.Cancel()
		wait.Start(func() error { t.Wait(); return nil }).Ends(taskGrace)
	})
}
