package node

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/replica"
)

// snapshot is the driver's state as others see it. It is replaced as a whole.
type snapshot struct {
	machine replica.Machine
	reign   *insync.Term
	seal    cluster.Seal
	cause   error // why the machine is in this state, if something failed
	since   time.Time
}

// latestRoutes returns the routes of the coordinator's view. The driver may not have taken that
// view over yet. So code that would refuse a request because of n.routes looks here first.
func (n *Node) latestRoutes() *routing.Routes {
	r := n.routes.Load()
	if v := n.coord.View(); v.Version > r.Version {
		return routing.New(v)
	}
	return r
}

// ownership is what this node has to know to serve a key at once: its reign and its slots. It is
// replaced as a whole (n.serving), and is nil while the node does not serve.
type ownership struct {
	reign    *insync.Term
	set      cluster.SlotSet
	slots    *routing.SlotMap // set, for quick tests
	writable *routing.SlotMap // slots, without those whose writes a split holds
	write    bool             // false while a hand-over holds all writes
}
