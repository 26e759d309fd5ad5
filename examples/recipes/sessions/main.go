// Sessions shows sessions with a sliding expiry. The recipe is in recipe.go.
//
//	go run -C examples ./recipes/sessions
package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/examples/recipes/internal/demo"
)

func main() { demo.Run(show) }

func show(ctx context.Context, g *demo.Group) {
	a, b := Sessions{g.A, 30 * time.Minute}, Sessions{g.B, 30 * time.Minute}
	token := demo.Must(a.Begin(ctx, []byte("cart: tea")))
	fmt.Printf("%s\n", demo.Must(b.Get(ctx, token)))

	g.StopPrimary()
	demo.Check(b.Change(ctx, token, func(cart []byte) []byte { return append(cart, ", milk"...) }))
	fmt.Printf("%s\n", demo.Must(a.Get(ctx, token)))

	demo.Check(a.End(ctx, token))
	_, err := b.Get(ctx, token)
	fmt.Println("logged out:", errors.Is(err, kv.ErrNotFound))
}
