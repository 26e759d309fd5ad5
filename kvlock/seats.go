package kvlock

import (
	"bytes"
	"context"
	"math/rand/v2"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/expiry"
)

// The waiters at the front of their lines agree on an order through seats: keys that hold a
// waiter's arrival, and expire unless it renews them. Seats only decide who tries next. That nobody
// else holds the lock rests on the lock's key alone.
//
// There is a fixed number of seats, so that one GetMany reads them all. A scan would make the store
// build an index of its keys.
const (
	numSeats = 32
	theLock  = numSeats // stands for the lock where the number of a seat could stand
	nowhere  = -1
)

// scene is what the keys of a lock held at one moment.
type scene struct {
	lock, counter kv.Item
	seats         []kv.Item
}

// look reads the scene. It also shortens a lock or a seat that would last beyond its TTL.
func (t target) look(ctx context.Context) (scene, error) {
	all := make([][]byte, 0, numSeats+2)
	for i := range numSeats {
		all = append(all, t.keys.seat(i))
	}
	items, err := t.node.GetMany(ctx, append(all, t.keys.lock, t.keys.token), kv.Linearizable())
	if err != nil {
		return scene{}, err
	}
	sc := scene{seats: items[:numSeats], lock: items[numSeats], counter: items[numSeats+1]}
	// They may have been written while the cluster's time was ahead. The next look tries again.
	_ = expiry.Shorten(ctx, t.node, sc.lock, ttlOf(sc.lock.Value))
	for _, seat := range sc.seats {
		_ = expiry.Shorten(ctx, t.node, seat, maxSeatTTL)
	}
	return sc, nil
}

// latest returns the highest arrival in a seat. It is at least 1.
func (sc scene) latest() int64 {
	latest := int64(1)
	for _, seat := range sc.seats {
		latest = max(latest, ticket(seat.Value).arrival())
	}
	return latest
}

// last returns the seat with the last ticket before limit, or nowhere. nil is no limit.
func (sc scene) last(limit ticket) int {
	found := nowhere
	for i, seat := range sc.seats {
		if seat.Exists() && (limit == nil || limit.after(seat.Value)) &&
			(found == nowhere || ticket(seat.Value).after(sc.seats[found].Value)) {
			found = i
		}
	}
	return found
}

// blocker returns what has to go before the owner of a ticket looks again: the seat just ahead of
// it, or else theLock. It is nowhere if the owner may take the lock. So a release wakes one waiter.
// Without a ticket, everybody is ahead.
func (sc scene) blocker(mine ticket) (int, kv.Item) {
	if i := sc.last(mine); i != nowhere {
		return i, sc.seats[i]
	}
	if sc.lock.Exists() {
		return theLock, sc.lock
	}
	return nowhere, kv.Item{}
}

// seatFor returns the seat that a ticket has or may take: its own, a free one, or that of the last
// ticket if that came later. Otherwise it returns nowhere.
func (sc scene) seatFor(mine ticket) int {
	free := nowhere
	for i, first := 0, rand.IntN(numSeats); i < numSeats; i++ { // so that newcomers rarely collide
		switch at := (first + i) % numSeats; {
		case bytes.Equal(sc.seats[at].Value, mine):
			return at
		case !sc.seats[at].Exists():
			free = at
		}
	}
	if free != nowhere {
		return free
	}
	if last := sc.last(nil); ticket(sc.seats[last].Value).after(mine) {
		return last
	}
	return nowhere
}

// vacate adds the deletion of a ticket's seats to b. A write that came late may have given it two.
func (sc scene) vacate(b *kv.Batch, mine ticket) {
	for _, seat := range sc.seats {
		if seat.Exists() && bytes.Equal(seat.Value, mine) {
			b.RequireValue(seat.Key, mine)
			b.Delete(seat.Key)
		}
	}
}
