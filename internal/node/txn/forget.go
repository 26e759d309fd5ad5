package txn

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/wait"
)

// Nothing waits for the deletion of a decision. So many share a message, and an entry of the log.
const (
	forgetAfter = 50 * time.Millisecond
	maxForgets  = 1024
)

// finished is a transaction whose intents are all resolved.
type finished struct {
	txn  record.ReceiptID
	home cluster.Slot
	// unheard means that the caller may still ask for the outcome. The commit of a last agent has
	// no receipt, so one takes the place of the decision.
	unheard bool
}

type finishedList struct {
	mu   sync.Mutex
	list []finished
}

// forgetSoon has the decision of a transaction deleted.
func (svc *Service) forgetSoon(f finished) {
	svc.done.mu.Lock()
	svc.done.list = append(svc.done.list, f)
	first := len(svc.done.list) == 1
	svc.done.mu.Unlock()
	if first {
		svc.background(svc.sendForgets)
	}
}

func (svc *Service) sendForgets(ctx context.Context) {
	_ = wait.Sleep(ctx, forgetAfter)
	svc.done.mu.Lock()
	list := svc.done.list
	svc.done.list = nil
	svc.done.mu.Unlock()
	for some := range slices.Chunk(list, maxForgets) {
		_ = spread(svc, some, func(f finished) cluster.Slot { return f.home },
			func(part []finished) (answer, error) {
				return svc.send(ctx, part[0].home, &message{kind: msgForget, done: part})
			})
	}
}

func (svc *Service) answerForget(s *state.Ownership, m *message) (answer, error) {
	homes := make([]cluster.Slot, len(m.done))
	for i, f := range m.done {
		homes[i] = f.home
	}
	if !serves(s, homes) {
		return moved(s), nil
	}
	_, err := svc.write(s, homes, func(c *change) error {
		for _, f := range m.done {
			d := svc.ledger.decisionOf(f.txn)
			if d == nil || d.slot != f.home || slices.Contains(c.forgets, d) {
				continue
			}
			c.forgets, c.recs = append(c.forgets, d), append(c.recs, d.tombstone())
			if f.unheard && f.txn.Time() > svc.Writes.CutoffLocked(f.home) {
				c.recs = append(c.recs, receiptOf(f.txn).Receipt([]request.Op{{Slot: f.home}}, nil))
			}
		}
		return nil
	})
	return answer{}, err
}

func putFinished(e *codec.Encoder, list []finished) {
	e.Uvarint(uint64(len(list)))
	for _, f := range list {
		e.ID(f.txn)
		e.U16(uint16(f.home))
		e.Bool(f.unheard)
	}
}

func readFinished(d *codec.Decoder) (list []finished) {
	n := d.Uvarint()
	if n > maxForgets {
		d.Fail("too many transactions")
	}
	for ; n > 0 && d.Err == nil; n-- {
		list = append(list, finished{d.ID(), readSlot(d), d.Bool()})
	}
	return list
}
