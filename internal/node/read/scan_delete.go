package read

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/wait"
)

// The keys of a page fit into one batch. Otherwise these do not compile.
const (
	_ = uint(request.MaxKeyBytes - PageBytes - record.MaxKey)
	_ = uint(request.MaxBatchOps - pageKeys)
)

// deleteBatches is how many batches of one DeletePrefix are under way, while it reads the next
// page. So the primary prepares one while it commits another.
const deleteBatches = 3

// DeletePrefix deletes what Scan would yield, one batch for each page. It returns how many of these
// entries are known to be gone.
func (srv *Server) DeletePrefix(
	ctx context.Context, prefix []byte, o request.ScanOptions,
) (int, error) {
	if len(prefix) == 0 {
		return 0, fmt.Errorf("%w: an empty prefix would delete everything", kverr.ErrInvalid)
	}
	// A default scan would miss a key of a transaction that has committed, and is not resolved yet.
	o.Linearizable, o.KeysOnly = true, true
	o.AnyOrder = o.Limit <= 0
	var total atomic.Int64
	var unconfirmed atomic.Bool
	var scanErr error
	// A batch that fails ends the scan. It does not end other batches: their outcome would be lost.
	g, scanning := errgroup.WithContext(ctx)
	g.SetLimit(deleteBatches)
	for p, err := range srv.pages(scanning, prefix, o) {
		scanErr = err
		if err != nil {
			break
		}
		ops := deletionsOf(p.Items, o.Sorted)
		g.Go(func() error {
			if err := scanning.Err(); err != nil {
				return err
			}
			gone, err := srv.deleteAll(ctx, ops, request.WriteOptions{LocalOnly: o.LocalOnly})
			total.Add(int64(gone))
			unconfirmed.CompareAndSwap(false, errors.Is(err, kverr.ErrUnconfirmed))
			return err
		})
	}
	err := cmp.Or(g.Wait(), scanErr)
	if unconfirmed.Load() && !errors.Is(err, kverr.ErrUnconfirmed) {
		err = kverr.Both(kverr.ErrUnconfirmed, err)
	}
	return int(total.Load()), err
}

// deletionsOf returns deletions in the order of their slots, so that deleteAll can divide them.
func deletionsOf(items []request.Item, inKeyOrder bool) []request.Op {
	ops := make([]request.Op, len(items))
	for i := range ops {
		ops[i] = request.Op{Kind: request.OpDelete, Key: items[i].Key}
	}
	if inKeyOrder {
		slices.SortFunc(ops, func(a, b request.Op) int {
			return cmp.Compare(cluster.KeySlot(a.Key), cluster.KeySlot(b.Key))
		})
	}
	return ops
}

// deleteAll writes deletions, and returns how many were acknowledged. It divides them if they are
// of several groups: after a split, or with Sorted, where they may also be too many for one batch.
// It backs off while the store is overloaded.
func (srv *Server) deleteAll(
	ctx context.Context, ops []request.Op, o request.WriteOptions,
) (int, error) {
	_, err := srv.writes.Write(ctx, ops, o)
	for pause := time.Duration(0); isTurnedAway(err); _, err = srv.writes.Write(ctx, ops, o) {
		pause = wait.Double(pause, 10*time.Millisecond, time.Second)
		if wait.Sleep(ctx, pause) != nil {
			return 0, err
		}
	}
	if err == nil {
		return len(ops), nil
	}
	if !errors.Is(err, kverr.ErrCrossGroup) && !errors.Is(err, kverr.ErrTooLarge) || len(ops) == 1 {
		return 0, err
	}
	first, err := srv.deleteAll(ctx, ops[:len(ops)/2], o)
	if err != nil {
		return first, err
	}
	rest, err := srv.deleteAll(ctx, ops[len(ops)/2:], o)
	return first + rest, err
}

func isTurnedAway(err error) bool {
	return errors.Is(err, kverr.ErrOverloaded) && !errors.Is(err, kverr.ErrUnconfirmed)
}
