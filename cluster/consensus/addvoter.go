package consensus

import "context"

// AddVoterAt is AddVoter for callers that do not import this package, such as kvhttp.Admin.
func (c *Coordinator) AddVoterAt(ctx context.Context, id, addr string) error {
	return c.AddVoter(ctx, Peer{ID: id, Addr: addr})
}
