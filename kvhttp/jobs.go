package kvhttp

import (
	"net/http"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp/internal/jobpage"
)

// JobsOptions configure Jobs.
type JobsOptions struct {
	// Admit reports whether a request comes from an operator, who may read and remove every job.
	// The page answers all others with 403. Without Admit, it admits nobody.
	Admit func(*http.Request) bool
	// ReadOnly leaves out the buttons, and refuses all changes.
	ReadOnly bool
}

// Jobs returns the handler of a page for the queues of package kvqueue. The page shows all queues
// of the cluster, their failing jobs grouped by the error, and each job with its value. It has a
// search box, and its buttons run, cancel and retry jobs, and pause queues. Any path will do:
//
//	mux.Handle("/admin/jobs", kvhttp.Jobs(n, kvhttp.JobsOptions{Admit: isOperator}))
//
// The page has no login form. If your login redirects, or asks the browser for a password, wrap the
// handler in it, and let Admit check its result.
//
// The page refuses changes that another site asks a browser to send, and runs no script.
func Jobs(n *kv.Node, o JobsOptions) http.Handler { return jobpage.New(n, o.Admit, o.ReadOnly) }
