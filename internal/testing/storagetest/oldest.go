package storagetest

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// testOldestTombstones lists and purges in turns, and must meet each tombstone once. One log entry
// has more of them than an index on disk holds.
func testOldestTombstones(t *testing.T, open Factory) {
	e := open(t, 0)
	src, want := primary(t, e), map[string]cluster.LSN{}
	for round, count := range []int{3, 1, 4500, 40, 2, 7} {
		var recs []record.Record
		for i := range count {
			key := fmt.Appendf(nil, "{%d}%d/%d", round%2, round, i)
			recs, want[string(key)] = append(recs, deletion(key)), src.lsn+1
		}
		src.write(recs...)
	}
	src.write(set([]byte("{0}0/1"), "back"))
	delete(want, "{0}0/1")
	src.must(flush(t, e))

	got, above := map[string]cluster.LSN{}, cluster.LSN(0)
	for turns := 0; e.Stats().Tombstones > 0; turns++ {
		records, upTo, err := e.OldestTombstones(above, src.lsn, e.Stats().MarkBytes-1)
		src.must(err)
		if turns > 20 {
			t.Fatalf("stuck at LSN %d", above)
		}
		for len(records) > 0 {
			r, size, err := record.Decode(records)
			src.must(err)
			if !r.Tombstone || r.LSN <= above || r.LSN > upTo || r.Slot != cluster.KeySlot(r.Key) {
				t.Fatalf("between %d and %d, got %+v", above, upTo, r)
			}
			got[string(r.Key)], records = r.LSN, records[size:]
		}
		src.must(e.Purge(upTo, 0))
		above = upTo
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %d tombstones, want %d, or others", len(got), len(want))
	}
	if _, _, err := e.OldestTombstones(1, src.lsn, 0); !errors.Is(err, storage.ErrHorizon) {
		t.Errorf("above an LSN whose deletions are gone: got %v, want ErrHorizon", err)
	}
}
