package orders

import (
	"context"
	"fmt"
	"slices"
)

// Store keeps the tables.
type Store interface {
	// LoadRows adds rows of any tables.
	LoadRows(ctx context.Context, rows []any) error
	// Transact carries out a request, and repeats it after a conflict.
	Transact(ctx context.Context, r *Request) error
	// Audit returns the books of each district of a warehouse. Nobody writes meanwhile.
	Audit(ctx context.Context, warehouse int) ([]Books, error)
}

// Books is what the consistency conditions need of a district.
type Books struct {
	WarehouseYTD, YTD, NextO int
	MaxO, Lines, LineRows    int // the last order; the lines by the orders' counts, and as rows
	MinNew, MaxNew, News     int // of the orders that are not delivered
}

// Load fills an empty store.
func (s Size) Load(ctx context.Context, store Store) error {
	for w := range s.Warehouses + 1 {
		for rows := range slices.Chunk(s.Rows(w), 2000) {
			if err := store.LoadRows(ctx, rows); err != nil {
				return err
			}
		}
	}
	return nil
}

// Check checks the specification's consistency conditions 1 to 4.
func (s Size) Check(ctx context.Context, store Store) error {
	for w := 1; w <= s.Warehouses; w++ {
		all, err := store.Audit(ctx, w)
		if err != nil {
			return err
		}
		paid := 0
		for _, b := range all {
			gapless := b.News == 0 || b.MaxNew == b.MaxO && b.MaxNew-b.MinNew+1 == b.News
			paid += b.YTD
			if b.NextO-1 != b.MaxO || b.Lines != b.LineRows || !gapless {
				return fmt.Errorf("warehouse %d breaks condition 2, 3 or 4: %+v", w, b)
			}
		}
		if len(all) != Districts || paid != all[0].WarehouseYTD {
			return fmt.Errorf("warehouse %d breaks condition 1: %+v", w, all)
		}
	}
	return nil
}
