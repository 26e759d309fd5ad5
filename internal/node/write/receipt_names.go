package write

import (
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage/record"
)

// Once the answer to an Add or an Update has arrived, nobody will ask for its receipt. The sender
// then gives the receipt's name to its next write to that slot, whose receipt replaces it. That
// needs no message and leaves no tombstone. So the number of receipts does not grow with the rate
// of writes.

// nameUse is for how long a name is given to new writes. Each of them can count on KeptDrawn.
const nameUse = request.KeptDrawn / 2

// receiptNames holds the names whose receipts are no longer needed.
type receiptNames struct {
	mu    sync.Mutex
	until int64 // the time in all of them
	free  map[cluster.Slot][]record.ReceiptID
}

// take returns a name that no other write has.
func (r *receiptNames) take(slot cluster.Slot, now int64) record.ReceiptID {
	r.mu.Lock()
	defer r.mu.Unlock()
	least := now + request.KeptDrawn.Milliseconds()
	most := least + nameUse.Milliseconds()
	if r.until < least || r.until > most {
		r.until, r.free = most, map[cluster.Slot][]record.ReceiptID{}
	}
	free := r.free[slot]
	if len(free) == 0 {
		return request.NewID(r.until)
	}
	r.free[slot] = free[:len(free)-1]
	return free[len(free)-1]
}

// give takes over the name of a write's last try. It stays taken if the outcome of any try under
// that name is unknown: that try may still arrive, and must then find its own receipt.
func (r *receiptNames) give(slot cluster.Slot, q *request.Request) {
	if q.Source != request.DrawnID || q.Sent || !q.LeavesReceipt() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if q.Name.Time() == r.until && r.free != nil {
		r.free[slot] = append(r.free[slot], q.Name)
	}
}
