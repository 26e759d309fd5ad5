package data

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// dropTurn is how long one request deletes the entries of an index. kvctl then sends the next.
const dropTurn = 30 * time.Second

// dropIndex carries out admin.DropIndex.
func (w *writing) dropIndex(ctx context.Context, e admin.Entry) error {
	table, _ := format.Locate(e.Key)
	if table.Prefix == "" || !format.IsName(table.Name()) {
		return fmt.Errorf("%w: %.200q is the prefix of no table", kv.ErrInvalid, e.Key)
	} else if !format.IsName(string(e.Value)) {
		return fmt.Errorf("%w: %.100q is no name of an index", kv.ErrInvalid, e.Value)
	}
	_, err := w.n.Get(ctx, table.AnySchema(), kv.Linearizable())
	if errors.Is(err, kv.ErrNotFound) {
		return fmt.Errorf("table %s has no indexes", table.Name())
	} else if err != nil {
		return err
	}
	turn, cancel := context.WithTimeout(ctx, dropTurn)
	defer cancel()
	name := string(e.Value)
	if err = rawtable.DropIndex(turn, w.n, table, name); err == nil { // a search may have both
		err = rawtable.DropIndex(turn, w.n, table, format.NewWordsIndex(name))
	}
	if err == nil {
		w.outcome.Done = 1
	} else if turn.Err() != nil && ctx.Err() == nil {
		return nil
	}
	return err
}
