package kv

import (
	"context"
	"iter"
)

// TransactValue is Node.Transact for a function with a result. It returns the result of the run
// that has committed. With any error, also with ErrUnconfirmed, it returns the zero T.
func TransactValue[T any](
	ctx context.Context, n *Node, f func(*Tx) (T, error), opts ...WriteOption,
) (T, error) {
	var last, zero T
	var run func(*Tx) error // Transact refuses nil
	if f != nil {
		run = func(tx *Tx) (err error) {
			last, err = f(tx)
			return err
		}
	}
	if err := n.Transact(ctx, run, opts...); err != nil {
		return zero, err
	}
	return last, nil
}

// Collect returns all values of a scan or a query. At the first error it stops, and returns nil
// with that. Otherwise the slice is never nil, so that its JSON is a list.
func Collect[T any](seq iter.Seq2[T, error]) ([]T, error) {
	all := []T{}
	for v, err := range seq {
		if err != nil {
			return nil, err
		}
		all = append(all, v)
	}
	return all, nil
}
