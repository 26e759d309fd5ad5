//go:build heavy

package apitest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// txModel is what a transaction or a snapshot should see.
type txModel struct {
	*rand.Rand
	t     *testing.T
	items map[string]txEntry
}

type txEntry struct {
	value int64
	until int64 // Unix ms; 0: it never expires
}

// txWriter is what Tx and Batch have in common.
type txWriter interface {
	Set(key, value []byte, opts ...kv.WriteOption)
	Add(key []byte, delta int64, opts ...kv.WriteOption)
	Delete(key []byte)
}

// Both kinds of keys fill more than a page: those of one slot, and those of all.
const keysOfAKind = 600

func (m *txModel) key() string {
	return fmt.Sprintf("%s%03d", []string{"k", "{t}"}[m.IntN(2)], m.IntN(keysOfAKind))
}

func (m *txModel) copy() *txModel { return &txModel{m.Rand, m.t, maps.Clone(m.items)} }

// write makes a random write to a key.
func (m *txModel) write(w txWriter, key string) {
	old, exists := m.items[key]
	e := txEntry{value: m.Int64N(100)}
	var opts []kv.WriteOption
	if m.IntN(3) == 0 {
		e.until = time.Now().Add(time.Hour).UnixMilli() + m.Int64N(1000)
		opts = append(opts, kv.ExpireAt(time.UnixMilli(e.until)))
	}
	switch m.IntN(5) {
	case 0:
		w.Delete([]byte(key))
		delete(m.items, key)
		return
	case 1:
		if w.Add([]byte(key), e.value, opts...); exists {
			e = txEntry{old.value + e.value, cmp.Or(old.until, e.until)}
		}
	case 2:
		e.until, opts = old.until, []kv.WriteOption{kv.KeepTTL()}
		fallthrough
	default:
		w.Set([]byte(key), strconv.AppendInt(nil, e.value, 10), opts...)
	}
	m.items[key] = e
}

// writeSome writes a few keys, or deletes a row of them that is longer than a page.
func (m *txModel) writeSome(w txWriter) {
	if key := m.key(); m.IntN(12) == 0 {
		for i, first := 0, m.IntN(keysOfAKind/3); i < 2*keysOfAKind/3; i++ {
			k := fmt.Sprintf("%s%03d", key[:len(key)-3], first+i)
			w.Delete([]byte(k))
			delete(m.items, k)
		}
		return
	}
	for range 1 + m.IntN(40) {
		for key := m.key(); ; {
			if m.write(w, key); m.IntN(2) == 0 {
				break
			}
		}
	}
}

func (m *txModel) wantItem(what, key string, it kv.Item, keysOnly bool) {
	m.t.Helper()
	e, exists := m.items[key]
	var value []byte
	if exists && !keysOnly {
		value = strconv.AppendInt(nil, e.value, 10)
	}
	if it.Exists() != exists || exists && string(it.Key) != key || !bytes.Equal(it.Value, value) ||
		(it.Value == nil) != (value == nil) || it.ExpiresAt.IsZero() != (e.until == 0) ||
		e.until != 0 && it.ExpiresAt.UnixMilli() != e.until {
		m.t.Fatalf("%s: got %q = %q until %v; %q should have %+v, %v", what, it.Key, it.Value,
			it.ExpiresAt, key, e, exists)
	}
	clear(it.Value) // the caller owns it
}

func (m *txModel) checkKeys(tx *kv.ReadTx) {
	keys := make([][]byte, 1+m.IntN(60))
	for i := range keys {
		keys[i] = []byte(m.key())
	}
	items, err := tx.GetMany(keys)
	must(m.t, err)
	for i, key := range keys {
		m.wantItem("GetMany", string(key), items[i], false)
	}
	it, err := tx.Lookup(keys[0])
	if (err == nil) != it.Exists() || err != nil && !errors.Is(err, kv.ErrNotFound) {
		m.t.Fatalf("Lookup of %q: %+v, %v", keys[0], it, err)
	}
	m.wantItem("Lookup", string(keys[0]), it, false)
}

// txScan is a scan with random options.
type txScan struct {
	prefix, from, to, after string
	reverse, keysOnly       bool
	slot, limit             int // negative: none
}

func (m *txModel) scan() txScan {
	s := txScan{prefix: []string{"", "", "k", "k2", "{t}", "{t}3", "{", "x"}[m.IntN(8)],
		reverse: m.IntN(2) == 0, keysOnly: m.IntN(4) == 0, slot: -1, limit: -1}
	for _, bound := range []*string{&s.from, &s.to, &s.after} {
		if m.IntN(5) == 0 {
			*bound = m.key()
		}
	}
	if m.IntN(6) == 0 {
		s.slot = int(cluster.KeySlot([]byte(m.key())))
	}
	if m.IntN(2) == 0 {
		s.limit = []int{1, 2, 30, 255, 256, 257}[m.IntN(6)]
	}
	return s
}

func (s txScan) options() (opts []kv.ScanOption) {
	add := func(given bool, o kv.ScanOption) {
		if given {
			opts = append(opts, o)
		}
	}
	orNil := func(key string) []byte { return append([]byte(nil), key...) }
	add(s.from+s.to != "", kv.Between(orNil(s.from), orNil(s.to)))
	add(s.after != "", kv.After([]byte(s.after)))
	add(s.reverse, kv.Reverse())
	add(s.keysOnly, kv.KeysOnly())
	add(s.slot >= 0, kv.InSlot(cluster.Slot(s.slot)))
	add(s.limit >= 0, kv.Limit(s.limit))
	return opts
}

func (s txScan) finds(items map[string]txEntry) (keys []string) {
	for k := range items {
		if strings.HasPrefix(k, s.prefix) && k >= s.from && (s.to == "" || k < s.to) &&
			(s.after == "" || k != s.after && k < s.after == s.reverse) &&
			(s.slot < 0 || int(cluster.KeySlot([]byte(k))) == s.slot) {
			keys = append(keys, k)
		}
	}
	if slices.Sort(keys); s.reverse {
		slices.Reverse(keys)
	}
	if s.limit >= 0 {
		keys = keys[:min(len(keys), s.limit)]
	}
	return keys
}

// checkScan checks a random scan. It calls meanwhile after the first entry, which must not change
// what the scan yields.
func (m *txModel) checkScan(tx *kv.ReadTx, meanwhile func()) {
	s, before := m.scan(), m.copy()
	what, want, got := fmt.Sprintf("%+v", s), s.finds(m.items), 0
	for it, err := range tx.Scan([]byte(s.prefix), s.options()...) {
		if must(m.t, err); got == len(want) {
			m.t.Fatalf("%s: %q after all %d keys", what, it.Key, got)
		}
		before.wantItem(what, want[got], it, s.keysOnly)
		clear(it.Key)
		if got++; got == 1 {
			meanwhile()
		}
	}
	if got < len(want) {
		m.t.Fatalf("%s: ends before %q", what, want[got])
	}
}

// withModel runs f in rounds, each with a store that is three quarters full.
func withModel(t *testing.T, f func(r *txRig, n *kv.Node, m *txModel)) {
	setups := []txSetup{{groups: 1}, {groups: 2}, {groups: 1, disk: true}, {groups: 4, disk: true}}
	for _, s := range setups[:testkit.BySize(2, 3, 4)] {
		t.Run(fmt.Sprintf("groups=%d,disk=%v", s.groups, s.disk), func(t *testing.T) {
			s.run(t, func(t *testing.T, r *txRig) {
				seed := testseed.For(t)
				t.Logf("seed %d", seed)
				rnd := rand.New(rand.NewPCG(seed, uint64(s.groups)))
				m := &txModel{rnd, t, map[string]txEntry{}}
				for round := range testkit.BySize(2, 2, 16) {
					n := r.Node(round % r.Len())
					must(t, n.Transact(r.ctx, func(tx *kv.Tx) error {
						for i := range keysOfAKind {
							m.write(tx, fmt.Sprintf("k%03d", i))
							m.write(tx, fmt.Sprintf("{t}%03d", i))
						}
						return nil
					}))
					f(r, n, m)
				}
				r.rests(0)
			})
		})
	}
}

func TestTransactionReadsItsOwnWrites(t *testing.T) {
	withModel(t, func(r *txRig, n *kv.Node, m *txModel) {
		must(r.t, n.Transact(r.ctx, func(tx *kv.Tx) error {
			for range 10 {
				m.checkKeys(&tx.ReadTx)
				m.checkScan(&tx.ReadTx, func() { m.writeSome(tx) })
				m.checkScan(&tx.ReadTx, func() {})
			}
			return nil
		}))
		// The primaries have made of the writes what the run foresaw.
		stored := 0
		for it, err := range n.Scan(r.ctx, nil, kv.Sorted()) {
			must(r.t, err)
			m.wantItem("after the commit", string(it.Key), it, false)
			stored++
		}
		if stored != len(m.items) {
			r.t.Fatalf("%d keys are stored, want %d", stored, len(m.items))
		}
	})
}

func TestSnapshotIgnoresLaterWrites(t *testing.T) {
	withModel(t, func(r *txRig, n *kv.Node, m *txModel) {
		write := func() {
			must(r.t, r.Node(m.IntN(r.Len())).Transact(r.ctx, func(tx *kv.Tx) error {
				m.writeSome(tx)
				return nil
			}))
			key := m.key()
			must(r.t, n.Set(r.ctx, []byte(key), []byte("7")))
			m.items[key] = txEntry{value: 7}
		}
		pinned := m.copy()
		must(r.t, n.Snapshot(r.ctx, nil, func(tx *kv.ReadTx) error {
			for range 10 {
				pinned.checkScan(tx, write)
				pinned.checkKeys(tx)
				pinned.checkScan(tx, func() {})
			}
			return nil
		}))
	})
}
