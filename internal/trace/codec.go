package trace

import (
	"cmp"
	"time"

	"github.com/hessonite/kv/internal/codec"
)

const (
	maxNode = 255       // bytes of a node's name
	maxTook = 1<<53 - 1 // so that no sum overflows
)

// Put encodes the sums, for the answer to a forwarded request.
func (w *Waits) Put(e *codec.Encoder) {
	for _, x := range w.List() {
		e.U8(uint8(x.Cause))
		e.Text(x.Node[:min(len(x.Node), maxNode)])
		e.Uvarint(uint64(x.Took))
	}
}

// EndWith ends the wait for another node. b is what Put has made there, or empty if no answer came.
// The time that b does not explain counts for the network. A malformed b explains only what comes
// before the fault: a trace must not fail a call.
func (t Timer) EndWith(b []byte) {
	if !t.On() {
		return
	}
	rest, d := t.Stop(), codec.Decoder{B: b}
	for i := 0; i < maxWaits && len(d.B) > 0; i++ {
		x := Wait{Cause(d.U8()), cmp.Or(d.TextUpTo(maxNode), t.node),
			time.Duration(min(d.Uvarint(), maxTook))}
		if d.Err != nil {
			break
		} else if x.Cause >= Primary && x.Cause <= Network { // a later release may know more
			t.Add(x)
			rest -= x.Took
		}
	}
	t.Add(Wait{Network, t.node, rest})
}
