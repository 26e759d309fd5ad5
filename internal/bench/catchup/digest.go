package catchup

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// snapshotInfo says what a snapshot of a store holds.
type snapshotInfo struct {
	LSN      cluster.LSN
	Horizons storage.ShardLSNs
}

// digest sums up the records of a snapshot, with their LSNs and expiries. It leaves out what each
// host drops in its own time: receipts, and the tombstones up to the highest horizon of all hosts.
type digest struct {
	Entries, Tombstones int64
	Shards              [cluster.NumShards]uint32 // the sum of their records' checksums
}

func (h *host) snapshot() (info snapshotInfo, err error) {
	h.dropSnapshot()
	var base storage.Base
	base, h.captures, err = (*h.engine.Load()).(storage.Snapshotter).Snapshot(0)
	info.LSN = base.LSN
	for shard, c := range h.captures {
		info.Horizons[shard] = c.Horizon()
	}
	return info, err
}

func (h *host) dropSnapshot() {
	for _, c := range h.captures {
		c.Close()
	}
	h.captures = nil
}

func (h *host) digest(horizons storage.ShardLSNs) (d digest, _ error) {
	defer h.dropSnapshot()
	for shard, c := range h.captures {
		for {
			block, err := c.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				return d, err
			}
			if err := d.add(shard, block.Data, horizons[shard]); err != nil {
				return d, err
			}
		}
	}
	return d, nil
}

func (d *digest) add(shard int, block []byte, horizon cluster.LSN) error {
	for len(block) > 0 {
		r, size, err := record.Decode(block)
		if err != nil {
			return err
		}
		encoded := block[:size]
		block = block[size:]
		_, isReceipt := record.ReceiptTime(r.Key)
		switch {
		case isReceipt && record.Hidden(r.Slot, r.Key), r.Tombstone && r.LSN <= horizon:
			continue
		case r.Tombstone:
			d.Tombstones++
		default:
			d.Entries++
		}
		d.Shards[shard] += crc32.ChecksumIEEE(encoded)
	}
	return nil
}

// compare returns the digest of the hosts' stores at one LSN, or an error if they differ. No
// writers may be running.
func (c *Cluster) compare(ctx context.Context) (digest, error) {
	var horizons storage.ShardLSNs
	err := await(ctx, "all hosts are at the same LSN", func() (bool, error) {
		all, err := c.askAll(command{Do: doSnapshot})
		if err != nil {
			return false, err
		}
		for _, s := range all {
			if s.Snapshot.LSN != all[0].Snapshot.LSN {
				return false, nil
			}
			for shard, horizon := range s.Snapshot.Horizons {
				horizons[shard] = max(horizons[shard], horizon)
			}
		}
		return true, nil
	})
	if err != nil {
		return digest{}, err
	}
	all, err := c.askAll(command{Do: doDigest, Horizons: horizons})
	if err != nil {
		return digest{}, err
	}
	want := all[0].Digest
	for i, s := range all {
		got := s.Digest
		for shard := range got.Shards {
			if got.Shards[shard] != want.Shards[shard] {
				return digest{}, fmt.Errorf("%s and %s differ, first in shard %d: they have %d "+
					"and %d entries, and %d and %d tombstones", hostName(0), hostName(i), shard,
					want.Entries, got.Entries, want.Tombstones, got.Tombstones)
			}
		}
	}
	return want, nil
}
