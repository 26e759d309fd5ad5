package kvhttp

import (
	"net/http"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp/internal/jobpage"
)

// JobsOptions configure Jobs.
type JobsOptions struct {
	// ReadOnly leaves out the buttons, and refuses all changes.
	ReadOnly bool
}

// Jobs returns the handler of a page for the queues of package kvqueue. The page shows all queues
// of the cluster, their failing jobs grouped by the error, and each job with its value. It has a
// search box, and its buttons run, cancel and retry jobs, and pause queues.
//
// The handler checks no login. Whoever reaches it can read and remove every job, so mount it behind
// the login of your operators, at any path:
//
//	mux.Handle("/admin/jobs", requireOperator(kvhttp.Jobs(n, kvhttp.JobsOptions{})))
//
// It refuses changes that another site asks a browser to send, and the page runs no script.
func Jobs(n *kv.Node, o JobsOptions) http.Handler { return jobpage.New(n, o.ReadOnly) }
