package forward

import (
	"context"

	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/transport"
)

// What the tests with whole nodes need. These are external, because package node imports this one.

const MaxServed = maxServed

// NotServing returns the error of a request that this node should serve, and does not in state s.
func NotServing(err error, s *state.Snapshot) error { return &notServing{err, s} }

// RetryAfter begins a request whose first try has gone by these routes.
func RetryAfter(srv *Server, r *routing.Routes) Retry { return Retry{srv: srv, routes: r} }

// Served returns how many requests of other nodes are under way.
func Served(srv *Server) int { return int(srv.served.Count()) }

// TryAtOnce gives a request to the goroutine of a stream. later means that this has carried it out,
// and a worker has answered.
func TryAtOnce(
	ctx context.Context, srv *Server, f transport.Frame,
) (answer transport.Frame, atOnce, later bool) {
	h, _ := decodeRequestHead(f.Head)
	answer, j, atOnce := srv.newQuick().try(ctx, f, h)
	if j.rest != nil {
		answer, _ = srv.answerRequest(ctx, j, new(exchange))
	}
	return answer, atOnce, j.rest != nil
}
