package member

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/internal/bench/orders"
)

// The kinds for Config.Warehouses. They need an orders.Store.
const (
	Trade      Kind = "trade"       // the five transactions of package orders
	CheckBooks Kind = "check books" // fails unless the consistency conditions hold
)

func (c Config) ordersSize() orders.Size {
	return orders.Size{Warehouses: c.Warehouses, Items: c.Entries}
}

// loadOrders lets the host that leads load all rows.
func (s *service) loadOrders() (Report, error) {
	began := time.Now()
	var err error
	if s.store.Leads() {
		err = s.ordersSize().Load(context.Background(), s.store.(orders.Store))
	}
	return Report{Took: time.Since(began)}, err
}

func (c *client) trade(ctx context.Context) error {
	err := c.store.(orders.Store).Transact(ctx, c.ordersSize().Draw())
	if errors.Is(err, orders.ErrNoItem) {
		return nil
	}
	return err
}
