//go:build unix

package chaos

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	shop "github.com/hessonite/kv/examples/shop/store"
)

// shopTimeout ends a stall, and asserts no speed.
const shopTimeout = 2 * time.Minute

// Payment is a transfer with its ID.
type Payment = shop.Entry[shop.Transfer]

// Paid is the answer to a Payment.
type Paid struct {
	Exists bool // its ID was used before
	Across bool // its keys were in several groups when it began
}

// inShop runs one request of the shop. Its error reaches the parent as an rpc.ServerError.
func (s *hostService) inShop(f func(context.Context, shop.Store) error) error {
	if !s.open.TryRLock() {
		return errDown
	}
	defer s.open.RUnlock()
	ctx, cancel := context.WithTimeout(context.Background(), shopTimeout)
	defer cancel()
	return f(ctx, shop.Store{Node: s.host.Node()})
}

// AddCustomer adds a customer.
func (s *hostService) AddCustomer(c shop.Entry[shop.Customer], _ *int) error {
	return s.inShop(func(ctx context.Context, store shop.Store) error {
		return store.AddCustomer(ctx, c.ID, c.Value)
	})
}

// Pay makes a transfer.
func (s *hostService) Pay(p Payment, out *Paid) error {
	return s.inShop(func(ctx context.Context, store shop.Store) error {
		view := store.Node.View()
		owner := func(key string) cluster.GroupID {
			g, _ := view.Owner(cluster.KeySlot([]byte(key)))
			return g.ID
		}
		home := owner(shop.Transfers + p.ID)
		out.Across = owner(shop.Customers+p.Value.From) != home ||
			owner(shop.Customers+p.Value.To) != home
		err := store.Transfer(ctx, p.ID, p.Value)
		if out.Exists = errors.Is(err, shop.ErrExists); out.Exists {
			return nil
		}
		return err
	})
}

// Balances takes a report.
func (s *hostService) Balances(_ int, out *shop.Report) error {
	return s.inShop(func(ctx context.Context, store shop.Store) (err error) {
		*out, err = store.Report(ctx)
		return err
	})
}

// Payments returns the page of transfers after an ID.
func (s *hostService) Payments(after string, out *[]Payment) error {
	return s.inShop(func(ctx context.Context, store shop.Store) (err error) {
		*out, err = shop.Page[shop.Transfer](ctx, store, shop.Transfers, after, 1000)
		return err
	})
}

// Archive returns what the host knows of the archive.
func (s *hostService) Archive(_ int, out *kv.ArchiveStatus) error {
	*out = s.host.Node().Status().Archive
	return nil
}

// Leftovers counts the intents and decisions of the host's primaries.
func (s *hostService) Leftovers(_ int, n *int) error {
	for _, node := range s.host.Nodes() {
		stats := node.Status().Transactions
		*n += stats.Intents + stats.Decisions
	}
	return nil
}
