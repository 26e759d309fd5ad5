package cache

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// checkTally compares a count of the cache with the data.
func (m *model) checkTally(q storage.TallyQuery) {
	m.t.Helper()
	count := func(t *storage.Tally, r storage.Range) {
		for _, e := range m.live(r, false, Header) {
			if !t.Add(&q, 0, e.Key, e.ExpiresAt) {
				break
			}
		}
	}
	v := m.c.View()
	defer v.Close()
	var got, want storage.Tally
	if rest, ended := v.Tally(&got, &q, 0); !ended {
		count(&got, rest)
	}
	count(&want, q.Range)
	if got.Count != want.Count || len(got.Expired) != len(want.Expired) {
		m.t.Fatalf("from %.20q to %.20q at %d: got %d and %d expired, want %d and %d", q.From, q.To,
			q.Now, got.Count, len(got.Expired), want.Count, len(want.Expired))
	}
}

// checkValues compares a read of several keys with single reads.
func (m *model) checkValues(names []string, now int64) {
	m.t.Helper()
	v := m.c.View()
	defer v.Close()
	var keys []storage.Key
	var want [][]byte
	var wantLast cluster.LSN
	unknown := 0
	for _, name := range names {
		k := storage.Key{Slot: cluster.KeySlot([]byte(name)), Key: []byte(name)}
		keys = append(keys, k)
		e, known := v.Get(k.Slot, k.Key, Header)
		if known != Header || e.ExpiresAt != 0 && e.ExpiresAt <= now {
			unknown++
		} else if e, known = v.Get(k.Slot, k.Key, Value); known == Value {
			want = append(want, e.Value)
			wantLast = max(wantLast, e.LSN)
		}
	}
	if _, lacking := v.AppendValues(nil, keys, now); lacking != unknown {
		m.t.Fatalf("without values it lacks %d of %d, want %d", lacking, len(keys), unknown)
	}
	var got storage.List
	last, lacking := v.AppendValues(&got, keys, now)
	if lacking != len(keys)-len(want) || last != wantLast {
		m.t.Fatalf("it lacks %d of %d up to LSN %d; want %d values up to %d", lacking, len(keys),
			last, len(want), wantLast)
	}
	for i, value := range want {
		if !bytes.Equal(got.At(i), value) {
			m.t.Fatalf("value %d: got %.20q, want %.20q", i, got.At(i), value)
		}
	}
}

// What a count has noted of a leaf goes with each change of that leaf.
func TestTallyNoticesChangesOfALeaf(t *testing.T) {
	value := make([]byte, 300)
	for name, change := range map[string]func(*model){
		"an entry that expires": func(m *model) {
			m.lsn = 2 // see commit
			m.commit("k50", value)
		},
		"a note of an absent key": func(m *model) { m.read("k50a", Value, nothing) },
		"a key that is too long": func(m *model) {
			m.commit("k50"+string(make([]byte, maxKey)), value)
		},
		"an eviction": func(m *model) {
			p := m.c.tree.floor([]byte("k50"))
			m.c.tree.hand = p.leaf
			m.c.tree.sweep(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, NewBudget(0))
			q := storage.TallyQuery{Range: storage.PrefixRange([]byte("k")), Now: 5, Limit: 1000}
			m.fill(q.Range, false, Value, 1, nothing)
			for i := range 100 {
				m.lsn = 0 // so that none expires
				m.commit(fmt.Sprintf("k%02d", i), value)
			}
			m.checkTally(q)
			if m.c.tree.floor([]byte("k50")).lasts.Load() <= q.Now {
				t.Fatal("the count has not taken the leaf as a whole")
			}
			change(m)
			m.checkTally(q)
		})
	}
}
