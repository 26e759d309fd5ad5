package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/internal/record"
)

// The keys of a page fit into one batch. Otherwise these do not compile.
const (
	_ = uint(MaxBatchBytes - pageBytes - record.MaxKey)
	_ = uint(MaxBatchOps - pageKeys)
)

// DeletePrefix deletes what Scan would yield, one batch for each page. It returns how many of these
// entries are known to be gone. Scans and batches are all it needs, so it works at every feature
// level.
func (n *Node) DeletePrefix(ctx context.Context, prefix []byte, o ScanOptions) (int, error) {
	if len(prefix) == 0 {
		return 0, fmt.Errorf("%w: an empty prefix would delete everything", ErrInvalid)
	}
	// A default scan would miss a key whose deletion is not confirmed, such as that of an earlier
	// call that has failed. A failover could then bring the key back after this call has succeeded.
	o.Linearizable, o.KeysOnly = true, true
	total := 0
	var ops []Op
	for p, err := range n.pages(ctx, prefix, o) {
		if err != nil {
			return total, err
		}
		ops = ops[:0]
		for i := range p.Items {
			ops = append(ops, Op{Kind: OpDelete, Key: p.Items[i].Key})
		}
		gone, err := n.deleteAll(ctx, ops, WriteOptions{LocalOnly: o.LocalOnly})
		if total += gone; err != nil {
			return total, err
		}
	}
	return total, nil
}

// deleteAll writes deletions, and returns how many were acknowledged. If some of their slots have
// left the group since the scan, it divides them.
func (n *Node) deleteAll(ctx context.Context, ops []Op, o WriteOptions) (int, error) {
	_, err := n.Write(ctx, ops, o)
	if err == nil {
		return len(ops), nil
	}
	if !errors.Is(err, ErrCrossGroup) || len(ops) == 1 {
		return 0, err
	}
	first, err := n.deleteAll(ctx, ops[:len(ops)/2], o)
	if err != nil {
		return first, err
	}
	rest, err := n.deleteAll(ctx, ops[len(ops)/2:], o)
	return first + rest, err
}
