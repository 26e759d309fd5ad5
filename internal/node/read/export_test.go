package read

import (
	"context"

	"github.com/hessonite/kv/cluster"
)

// What the tests with whole nodes need. These are external, because package node imports this one.
var (
	GetHere    = (*Server).getHere
	ForwardGet = (*Server).forwardGet
	Replicates = (*Server).replicates
	Frugal     = fuzzFrugal
)

const PageItems = pageItems

// ForwardScan asks the primary for the first page of a prefix that has one slot.
func ForwardScan(ctx context.Context, srv *Server, prefix []byte, limit int) (pageResult, error) {
	slot := int(cluster.KeySlot(prefix))
	return srv.forwardScan(ctx, &pageQuery{prefix: prefix, slot: slot, last: slot, limit: limit})
}
