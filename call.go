package kv

import (
	"context"
	"errors"
	"sync"

	"github.com/hessonite/kv/internal/node/request"
)

// call is the memory of one write. It is pooled.
type call struct {
	node   *Node
	ops    [1]request.Op
	config writeConfig
	meter  metered
	trace  *tracing
}

var callPool = sync.Pool{New: func() any { return new(call) }}

// newCall begins a write. The caller calls ends once, and then recycle.
func (n *Node) newCall(ctx context.Context, op string, key []byte) (context.Context, *call) {
	c := callPool.Get().(*call)
	c.node, c.meter = n, n.meter.Load().begin(aWrite)
	ctx, c.trace = n.traced(ctx, op, key)
	return ctx, c
}

// ends returns the result of a write. It also stores the version where WriteVersion asked for it,
// whatever the outcome: otherwise the caller could take the version of an earlier call for this
// one's. A write that is known not to have happened has no version.
func (c *call) ends(v Version, err error) (Version, error) {
	c.meter.end(err)
	c.trace.end(err)
	if err != nil && !errors.Is(err, ErrUnconfirmed) {
		v = Version{}
	}
	if c.config.version != nil {
		*c.config.version = v
	}
	return v, c.node.failed(err)
}

// recycle clears the call and returns its memory to the pool.
func (c *call) recycle() {
	*c = call{}
	callPool.Put(c)
}
