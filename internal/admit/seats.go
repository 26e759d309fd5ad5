package admit

import "context"

// Seat is where a forwarded request waits. While it sits, it does not count among the requests
// that its stream carries out at a time. So the others go on, and may free it.
type Seat interface {
	// Take reports whether there is room for one more waiter. If so, Leave follows.
	Take() bool
	Leave()
	// Cancelled returns a channel that is closed if the request's caller gives up before Leave.
	Cancelled() <-chan struct{}
}

// SeatKey is the key under which the context of a forwarded request has its Seat.
type SeatKey struct{}

// Sit takes the seat of a request, if there is room. A request of this node always gets one.
// If there is no room, the result is a seat that does nothing.
func Sit(ctx context.Context) (_ Seat, ok bool) {
	s, forwarded := ctx.Value(SeatKey{}).(Seat)
	if forwarded && s.Take() {
		return s, true
	}
	return noSeat{}, !forwarded
}

type noSeat struct{}

func (noSeat) Take() bool                 { return true }
func (noSeat) Leave()                     {}
func (noSeat) Cancelled() <-chan struct{} { return nil }
