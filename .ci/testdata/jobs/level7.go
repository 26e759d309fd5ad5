// The part of the program for releases that obey a pause.

package main

import (
	"context"

	"github.com/hessonite/kv"
)

func init() {
	orders["resume"] = func(ctx context.Context, n *kv.Node, _ string) error {
		return n.Transact(ctx, func(tx *kv.Tx) error { q.Resume(tx); return nil })
	}
}
