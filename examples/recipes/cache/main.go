// Cache shows a cache in front of a database. The recipe is in recipe.go.
//
//	go run -C examples ./recipes/cache
package main

import (
	"context"
	"fmt"
	"sync"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/recipes/internal/demo"
)

func main() { demo.Run(show) }

func show(ctx context.Context, g *demo.Group) {
	var db table
	a, b := demo.Must(NewPrices(g.A, &db)), demo.Must(NewPrices(g.B, &db))
	defer a.Close()
	defer b.Close()
	demo.Check(a.SetPrice(ctx, "tea", 300))
	fmt.Println("tea at a:", demo.Must(a.Price(ctx, "tea")))
	fmt.Println("tea at b:", demo.Must(b.Price(ctx, "tea")))

	g.StopPrimary()
	demo.Check(b.SetPrice(ctx, "tea", 350))
	fmt.Println("tea at b:", demo.Must(b.Price(ctx, "tea")))
}

// table is a Database in memory.
type table struct{ rows sync.Map }

func (t *table) Price(_ context.Context, product string) (int, error) {
	if cents, ok := t.rows.Load(product); ok {
		return cents.(int), nil
	}
	return 0, kv.ErrNotFound
}

func (t *table) SetPrice(_ context.Context, product string, cents int) error {
	t.rows.Store(product, cents)
	return nil
}
