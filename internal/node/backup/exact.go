package backup

import (
	"io"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// exactSnapshot returns an incremental file since a version whose tombstones the store has dropped,
// or nil if the node does not remember enough. It reads the whole store, and keeps what is newer.
//
// The file lacks the deletions of keys that were born after that version. So it is right only on
// top of exactly that version, and says so in its header.
func (svc *Service) exactSnapshot(since cluster.Version) *file {
	if r, ok := svc.earlier.look(); !ok || !slices.Contains(r.bases, since) {
		return nil
	}
	b, err := svc.snapshotStore(cluster.Version{})
	if err != nil {
		return nil
	}
	r, _ := svc.earlier.look() // now it has all that the store had dropped before the snapshot
	if !slices.Contains(r.bases, since) || !r.reaches(b) || since.LSN() > b.sum.LSN ||
		!replog.IsPartOf(b.sum.History, since) {
		b.close()
		return nil
	}
	b.since = since
	b.sum.Since = since.LSN()
	b.sum.Exact = true
	for i, c := range b.captures {
		b.captures[i] = &exactCapture{Capture: c, shard: i, since: since.LSN(), earlier: &r}
	}
	return b
}

// exactCapture makes a delta of a full capture and the collected tombstones. It has each key once.
type exactCapture struct {
	storage.Capture
	shard   int
	since   cluster.LSN
	earlier *remembered

	// deleted has the collected tombstones for whose keys the capture has had no newer record.
	deleted map[loggedKey]record.Record
	rest    *loggedShard // these, once the capture has ended
}

func (c *exactCapture) Horizon() cluster.LSN           { return 0 }
func (c *exactCapture) Extent() (bytes, entries int64) { return 0, 0 }

func (c *exactCapture) Next() (out storage.Block, err error) {
	if c.deleted == nil {
		err = c.recall()
	}
	for err == nil && c.rest == nil && len(out.Data) < logBlock {
		var in storage.Block
		if in, err = c.Capture.Next(); err == io.EOF {
			c.rest, err = &loggedShard{latest: c.deleted}, nil
			c.rest.seal(c.LSN())
		} else if err == nil {
			err = eachRecord(in.Data, func(r record.Record, encoded []byte) {
				if r.LSN <= c.since || r.Tombstone && !c.earlier.keys.mayHave(r.Key) {
					return
				}
				delete(c.deleted, loggedKey{r.Slot, string(r.Key)})
				out.Data, out.Entries = append(out.Data, encoded...), out.Entries+1
			})
		}
	}
	if err != nil || out.Entries > 0 {
		return out, err
	}
	return c.rest.Next()
}

func (c *exactCapture) recall() error {
	c.deleted = map[loggedKey]record.Record{}
	return eachRecord(c.earlier.tombstones[c.shard], func(r record.Record, _ []byte) {
		if r.LSN > c.since {
			c.deleted[loggedKey{r.Slot, string(r.Key)}] = r
		}
	})
}
