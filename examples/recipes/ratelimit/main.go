// Ratelimit shows one rate limit for all nodes. The recipe is in recipe.go.
//
//	go run -C examples ./recipes/ratelimit
package main

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/examples/recipes/internal/demo"
)

func main() { demo.Run(show) }

func show(ctx context.Context, g *demo.Group) {
	a := Limiter{Node: g.A, Limit: 3, Window: time.Minute}
	b := Limiter{Node: g.B, Limit: 3, Window: time.Minute}
	fmt.Println("ada at a:", demo.Must(a.Allow(ctx, "ada")))
	fmt.Println("ada at b:", demo.Must(b.Allow(ctx, "ada")))

	g.StopPrimary()
	fmt.Println("ada at a:", demo.Must(a.Allow(ctx, "ada")))
	fmt.Println("ada at b:", demo.Must(b.Allow(ctx, "ada")))
	fmt.Println("bob at b:", demo.Must(b.Allow(ctx, "bob")))
}
