//go:build heavy

package offline

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testseed"
)

func TestTheLastRecordCountsAcrossRuns(t *testing.T) {
	seed := testseed.For(t)
	t.Log("seed", seed)
	r, s, want := rand.New(rand.NewPCG(seed, 0)), Select(admin.Query{}), map[string]string{}
	defer s.Close()
	s.sorter.runBytes = 4 << 10
	for i := range 5000 {
		key := fmt.Sprint("secret", r.IntN(500))
		rec := record.Record{LSN: 1, Key: []byte(key), Slot: cluster.KeySlot([]byte(key))}
		switch delete(want, key); r.IntN(20) {
		case 0: // a full shard follows
			shard := rec.Slot.Shard().Slots()
			s.replace(shard, nil)
			maps.DeleteFunc(want, func(k, _ string) bool {
				return shard.Has(cluster.KeySlot([]byte(k)))
			})
			continue
		case 1, 2:
			rec.Tombstone = true
		case 3:
			rec.ExpiresAt = 1000
		default:
			rec.Value, rec.ExpiresAt, want[key] = fmt.Append(nil, i), 1001*r.Int64N(2),
				fmt.Sprint(i)
		}
		if err := s.add(record.Append(nil, &rec), cluster.AllSlots()); err != nil {
			t.Fatal(err)
		}
	}
	var keys []string
	got := map[string]string{}
	err := s.Pages(t.Context(), admin.Query{}, time.UnixMilli(1000), func(p admin.Page) error {
		for _, e := range p.List {
			keys, got[string(e.Key)] = append(keys, string(e.Key)), string(e.Value)
		}
		return nil
	})
	if err != nil || !maps.Equal(got, want) || !slices.Equal(keys, slices.Sorted(maps.Keys(want))) {
		t.Fatalf("%v\n%v\nwant %v", err, got, want)
	}
	spilled, err := io.ReadAll(io.NewSectionReader(s.sorter.file, 0, 1<<30))
	if err != nil || len(s.sorter.ends) < 10 || bytes.Contains(spilled, []byte("secret")) {
		t.Errorf("%d runs, which must be encrypted: %v", len(s.sorter.ends), err)
	}
}
