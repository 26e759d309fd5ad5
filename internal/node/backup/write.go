package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/transport"
)

// write writes the file.
func (b *file) write(ctx context.Context, out *bufio.Writer) (err error) {
	svc := b.svc
	h := checkpoint.Header{History: b.sum.History, Since: b.sum.Since, Exact: b.sum.Exact}
	if t, ok := svc.cfg.Transport.(transport.Clustered); ok {
		h.Cluster = t.ClusterID()
	}
	for i := range b.captures {
		bytes, entries := b.captures[i].Extent()
		h.Bytes, h.Entries = h.Bytes+bytes, h.Entries+entries
		h.Shards = append(h.Shards, cluster.Shard(i))
	}
	keys, end := svc.remember(b, h.Entries)
	defer func() { end(err == nil) }()
	b.keys = keys
	// Each file has a stream ID of its own, because parts of two files do not fit together.
	w := checkpoint.NewWriter(checkpoint.NewFileSink(out), uint64(cluster.NewIncarnation()))
	if err := w.Header(h); err != nil {
		return err
	}
	if err := w.Slots(b.sum.Slots); err != nil {
		return err
	}
	for i := range b.captures {
		if err := b.writeShard(ctx, w, cluster.Shard(i)); err != nil {
			return fmt.Errorf("shard %d: %w", i, err)
		}
	}
	if !b.rescue {
		if err := svc.waitCommitted(ctx, b.sum.Version()); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	if err := out.Flush(); err != nil {
		return err
	}
	t, level := w.Totals(), hclog.Info
	if b.sum.Since > 0 { // an archive may write one each second
		level = hclog.Debug
	}
	svc.log.Log(level, "backup written", "version", b.sum.Version().String(),
		"since", uint64(b.sum.Since), "entries", t.Entries, "bytes", t.Bytes)
	return nil
}

func (b *file) writeShard(
	ctx context.Context, w *checkpoint.Writer, shard cluster.Shard,
) error {
	c := b.captures[shard]
	if b.sum.Since == 0 {
		c = liveCapture{c}
	}
	h := checkpoint.ShardHeader{Shard: shard, LSN: c.LSN(), Horizon: c.Horizon()}
	if b.sum.Since > 0 && !b.emptied[shard] {
		h.Kind, h.Above = checkpoint.Delta, b.sum.Since
	}
	h.Bytes, h.Entries = c.Extent()
	if err := w.BeginShard(h); err != nil {
		return err
	}
	for {
		var block storage.Block
		err := b.svc.tasks.Do(func() (err error) {
			block, err = c.Next()
			return err
		})
		if errors.Is(err, io.EOF) {
			c.Close() // frees what only this capture still holds
			b.captures[shard] = nil
			return w.EndShard()
		}
		if err == nil && b.keys != nil {
			err = b.keys.addEntries(block.Data)
		}
		if err != nil {
			return snapshotFault(err)
		}
		if err := b.svc.sendLimit.Wait(ctx, len(block.Data)); err != nil {
			return context.Cause(ctx)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := w.Block(block.Data, block.Entries, nil); err != nil {
			return err
		}
	}
}
