// The part of the program that needs partitions and sums.

package main

import (
	"context"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

func init() {
	open, orders["add-sum"], orders["drop-sum"] = openPartitioned, addSum, dropSum
}

// openPartitioned partitions the table that has this name.
func openPartitioned(name string) accounts {
	return declare(name, kvtable.Options[account]{Partitioned: name == "partitioned"})
}

// addSum also checks the sum, and may be called again.
func addSum(ctx context.Context, n *kv.Node, t accounts) (any, error) {
	sum := t.Sum("total", func(a account) (key, int64) { return k(a.Tenant), int64(a.Balance) })
	if err := t.Prepare(ctx, n); err != nil {
		return nil, err
	}
	const each = accountCount / tenantCount
	got, err := sum.Get(n.Reader(ctx), k(0))
	want := kvtable.Total{Key: k(0), Count: each, Sum: each * opening}
	if err != nil || got != want {
		return nil, fmt.Errorf("got %v, %v, want %v", got, err, want)
	}
	return "ok", nil
}

func dropSum(ctx context.Context, n *kv.Node, t accounts) (any, error) {
	return "ok", t.DropIndex(ctx, n, "total")
}
