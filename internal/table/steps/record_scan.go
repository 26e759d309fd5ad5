package steps

import (
	"context"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// ScanRecords calls each with every record, in the store's own order, and rests after each page. It
// holds no snapshot, waits through a failover, and logs its progress under the name of some work.
func ScanRecords(
	ctx context.Context, n *kv.Node, t *table.Table, work string, pace Pace,
	each func(*format.Record) error,
) error {
	p := NewProgress(n, t, work)
	defer p.End()
	base := []byte(t.Keys.Records())
	var last []byte
	for {
		page := clock.Start()
		count := 0
		err := Persist(ctx, func() error {
			count = 0
			opts := []kv.ScanOption{kv.Limit(PacedPage)}
			if last != nil {
				opts = append(opts, kv.After(last))
			}
			for it, err := range n.Scan(ctx, base, opts...) {
				if err != nil {
					return err
				}
				rec, err := t.Parse(it)
				if err != nil {
					return err
				}
				if err := each(rec); err != nil {
					return err
				}
				last = it.Key
				count++
			}
			return nil
		})
		p.Add(count)
		if err != nil {
			return err
		}
		if count < PacedPage {
			return nil
		}
		if !Sleep(ctx, pace.RestAfter(page)) {
			return ctx.Err()
		}
	}
}
