package wire

import (
	"sync/atomic"

	"github.com/hessonite/kv/transport"
)

// arrivals counts what arrives on a stream. The view of a large cluster can take longer on a slow
// link than a voter may be silent, so part of a frame is a sign of life, too.
type arrivals struct {
	count transport.ArrivalCounter // nil: the stream cannot tell, so only whole frames count
	seen  atomic.Int64
}

func newArrivals(s transport.Stream) *arrivals {
	a := &arrivals{}
	a.count, _ = s.(transport.ArrivalCounter)
	return a
}

// more reports whether anything has arrived since the last call.
func (a *arrivals) more() bool {
	if a.count == nil {
		return false
	}
	n := a.count.Arrived()
	return a.seen.Swap(n) != n
}
