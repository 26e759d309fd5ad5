package kv

import "context"

// Part is a component that a service needs on each of its hosts: a table, the workers of a queue, a
// periodic job, an HTTP server. Package kvhost takes a list of parts, prepares all of them, and
// only then lets any of them run.
//
// A part with lasting work is a [Runner].
type Part interface {
	// Prepare makes the part ready. Each host calls it at each start, and again after an error that
	// is Retryable or matches ErrUnconfirmed. So it must do no harm twice.
	Prepare(context.Context, *Node) error
}

// Runner is a Part with lasting work. A host finds Run by its name and signature, so let the
// compiler check a type of your own:
//
//	var _ kv.Runner = (*mailer)(nil)
//
// If Run has a pointer receiver, list a pointer. A host refuses the value with ErrInvalid.
type Runner interface {
	Part
	// Run is called once all parts are prepared, and should return soon after its context has
	// ended. If it returns an error before that, the host's probe livez fails, and the cluster's
	// status has a problem.
	Run(context.Context, *Node) error
}

// PartFunc is a Part that consists of its Prepare.
type PartFunc func(context.Context, *Node) error

// Prepare calls f.
func (f PartFunc) Prepare(ctx context.Context, n *Node) error { return f(ctx, n) }
