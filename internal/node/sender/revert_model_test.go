//go:build heavy

package sender

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// This file has the model for the tests of a revert. The model of a store is the list of its log
// entries. Whatever the engine reports must follow from that list.

var must = testkit.Must

// modelTags give the slots that the tests write to.
var modelTags = []string{"{x}", "{y}", "{z}"}

func slotOf(tag string) cluster.Slot { return cluster.KeySlot([]byte(tag)) }

type modelKey struct {
	slot cluster.Slot
	key  string
}

// contents has the last record of each key.
type contents map[modelKey]record.Record

func (c contents) apply(recs []record.Record) {
	for _, r := range recs {
		if r.Empties() {
			maps.DeleteFunc(c, func(k modelKey, _ record.Record) bool {
				return k.slot.Shard() == r.Slot.Shard()
			})
			if r.Tombstone {
				continue
			}
		}
		c[modelKey{r.Slot, string(r.Key)}] = r
	}
}

func (c contents) cutoff(slot cluster.Slot) int64 {
	return record.CutoffTime(c[modelKey{slot, string(record.CutoffKey(slot))}].Value)
}

// modelStore is an engine beside its model.
type modelStore struct {
	t       *testing.T
	e       storage.Engine
	history cluster.History
	log     [][]record.Record // log[i] is the entry with the LSN i+1
	now     contents
}

func (s *modelStore) end() cluster.LSN { return cluster.LSN(len(s.log)) }

// become sets the model to a prefix of another store's, as an install does.
func (s *modelStore) become(other *modelStore, lsn cluster.LSN) {
	s.history, s.log, s.now = other.history, slices.Clone(other.log[:lsn]), contents{}
	for _, recs := range s.log {
		s.now.apply(recs)
	}
}

// lead begins a term at the end of the store.
func (s *modelStore) lead(epoch cluster.Epoch) {
	term := cluster.Reign{Epoch: epoch, ID: cluster.NewReignID(), First: s.end() + 1}
	h, err := s.history.Append(term)
	must(s.t, err)
	s.history = h
	s.flush()
	must(s.t, s.e.SetHistory(h))
}

// write appends a log entry, whose records must be of one shard.
func (s *modelStore) write(recs ...record.Record) {
	recs = slices.Clone(recs)
	for i := range recs {
		recs[i].LSN = s.end() + 1
	}
	s.log = append(s.log, recs)
	s.now.apply(recs)
	shard := recs[0].Slot.Shard()
	s.e.Lock(shard)
	defer s.e.Unlock(shard)
	must(s.t, s.e.Apply(s.end(), slices.Clone(recs)))
}

func (s *modelStore) flush() {
	if d, ok := s.e.(storage.Durable); ok {
		must(s.t, d.Flush(s.t.Context()))
	}
}

// follow applies the entries that the store lacks of another one, whose prefix it is.
func (s *modelStore) follow(primary *modelStore) {
	for _, recs := range primary.log[s.end():] {
		s.write(recs...)
	}
}

// writeRandom appends n entries with records of every kind.
func (s *modelStore) writeRandom(r *rand.Rand, n int) {
	for range n {
		s.write(s.randomEntry(r)...)
	}
	s.flush()
}

func (s *modelStore) randomEntry(r *rand.Rand) []record.Record {
	tag := modelTags[r.IntN(len(modelTags))]
	slot := slotOf(tag)
	value := strings.Repeat(fmt.Sprintf("%08x", r.Uint32()), []int{1, 1, 1, 30, 2000}[r.IntN(5)])
	rec := record.Record{Slot: slot, Key: fmt.Append(nil, tag, r.IntN(40)), Value: []byte(value)}
	noteSlot, noteKey := record.NoteKey(slot.Shard())
	_, noted := s.now[modelKey{noteSlot, string(noteKey)}]
	switch n := r.IntN(1000); {
	case n < 1:
		rec = record.NewClear(slot.Shard())
	case n < 2:
		rec = record.NewMark(slot.Shard(), cluster.GroupID{1}, cluster.GroupID{2})
	case n < 10 && !noted:
		rec = record.NewNote(slot.Shard(), cluster.GroupID{1}, cluster.GroupID{2})
	case n < 250:
		rec.Tombstone, rec.Value = true, nil
	case n < 400: // a write with its receipt
		id := record.ReceiptID{15: byte(r.Uint32())}.At(s.now.cutoff(slot) + 1 + r.Int64N(100))
		receipt := record.Record{Slot: slot, Key: record.ReceiptKey(slot, id), Value: []byte("r")}
		return []record.Record{rec, receipt}
	case n < 450:
		rec = record.NewCutoff(slot, s.now.cutoff(slot)+1+r.Int64N(40))
	case n < 500:
		rec.Key = record.TxnKey(slot, record.Intent, uint16(r.IntN(3)))
	case n < 550:
		rec = record.Record{Slot: slot, Key: record.TxnKey(slot, record.Intent, uint16(r.IntN(3))),
			Tombstone: true}
	case n < 650:
		rec.ExpiresAt = 1000 + r.Int64N(1000)
	case n < 700:
		rec.Evictable = true
	}
	return []record.Record{rec}
}

// tidy does what a node does without a log entry: it drops the receipts below the cutoffs, and the
// tombstones up to an LSN.
func (s *modelStore) tidy(purge cluster.LSN) {
	s.flush()
	must(s.t, s.e.DropReceipts(s.e.DueReceipts(math.MaxInt32)))
	must(s.t, s.e.Purge(purge, 0))
}

// captured returns what an engine holds of a shard above an LSN.
func captured(t *testing.T, e storage.Engine, shard cluster.Shard, above cluster.LSN) contents {
	c, err := e.Capture(shard, storage.CaptureRequest{Above: above})
	must(t, err)
	defer c.Close()
	out := contents{}
	for {
		b, err := c.Next()
		if errors.Is(err, io.EOF) {
			return out
		}
		must(t, err)
		for data := b.Data; len(data) > 0; data = data[record.SizeOf(data):] {
			r, _ := record.Trusted(data)
			out[modelKey{r.Slot, string(r.Key)}] = r
		}
	}
}

func describe(r record.Record) string {
	return fmt.Sprintf("LSN %d, tombstone %v, evictable %v, expiry %d, %d bytes %.8q",
		r.LSN, r.Tombstone, r.Evictable, r.ExpiresAt, len(r.Value), r.Value)
}

// checkRecords compares a capture above an LSN with the model. Only two things may be missing: a
// tombstone up to the horizon, and a receipt up to its slot's cutoff.
func (s *modelStore) checkRecords(
	e storage.Engine, shard cluster.Shard, above cluster.LSN,
) contents {
	s.t.Helper()
	got, horizon := captured(s.t, e, shard, above), e.Horizons()[shard]
	for k, r := range got {
		if want := s.now[k]; describe(r) != describe(want) {
			s.t.Fatalf("%q has %s, want %s", k.key, describe(r), describe(want))
		}
	}
	for k, want := range s.now {
		if _, ok := got[k]; ok || k.slot.Shard() != shard || want.LSN <= above {
			continue
		}
		at, isReceipt := record.ReceiptTime(want.Key)
		swept := isReceipt && record.Hidden(k.slot, want.Key) && at <= s.now.cutoff(k.slot)
		if !swept && !(want.Tombstone && want.LSN <= horizon) {
			s.t.Fatalf("%q is missing above %d, with the horizon at %d: want %s",
				k.key, above, horizon, describe(want))
		}
	}
	return got
}

// check compares all that an engine reports with the model.
func (s *modelStore) check(e storage.Engine) {
	s.t.Helper()
	if b := e.Base(); b.LSN != s.end() || !b.History.Equal(s.history) {
		s.t.Fatalf("the base is %+v, want %d of %+v", b, s.end(), s.history)
	}
	all := contents{}
	for _, tag := range modelTags {
		shard := slotOf(tag).Shard()
		got := s.checkRecords(e, shard, 0)
		maps.Copy(all, got)
		changed, horizon := e.Changed()[shard], e.Horizons()[shard]
		if changed > s.end() || horizon > s.end() {
			s.t.Fatalf("shard %d has changed at %d and its horizon at %d, beyond the base at %d",
				shard, changed, horizon, s.end())
		}
		for _, r := range got {
			if r.LSN > changed && !r.IsNote() {
				s.t.Fatalf("shard %d has changed at %d, but %q at %d", shard, changed, r.Key, r.LSN)
			}
		}
		s.checkRecords(e, shard, max(horizon, s.end()/2)) // a delta for another replica
	}
	s.checkDerived(e, all)
}

// checkDerived compares an engine's stats and indexes with the records that it holds.
func (s *modelStore) checkDerived(e storage.Engine, held contents) {
	s.t.Helper()
	var want storage.Stats
	var visible, expiring, txns []string
	counts := map[cluster.Slot]int{}
	for k, r := range held {
		switch {
		case r.Tombstone:
			want.Tombstones++
		case record.IsTxnKey(k.slot, r.Key):
			want.Hidden++
			txns = append(txns, k.key)
		case record.Hidden(k.slot, r.Key):
			want.Hidden++
		default:
			want.Entries++
			counts[k.slot]++
			visible = append(visible, k.key)
		}
		if r.ExpiresAt != 0 {
			expiring = append(expiring, k.key)
		}
	}
	if got := e.Stats(); got.Entries != want.Entries || got.Hidden != want.Hidden ||
		got.Tombstones != want.Tombstones {
		s.t.Fatalf("the stats are %+v, want the counts of %+v", got, want)
	}
	for slot, n := range counts {
		if got := e.Count(slot); got != n {
			s.t.Fatalf("slot %d counts %d entries, want %d", slot, got, n)
		}
	}
	var listedTxns, due []string
	for _, k := range e.TxnKeys() { // it may list keys that are gone
		if slices.Contains(txns, string(k.Key)) {
			listedTxns = append(listedTxns, string(k.Key))
		}
	}
	for range 1 + len(modelTags) { // a call on disk fills the index of one shard
		keys, _ := e.Due(5000, 1000)
		for _, k := range keys {
			due = append(due, string(k.Key))
		}
	}
	s.sameKeys("the intents", listedTxns, txns)
	s.sameKeys("the expired keys", due, expiring)
	s.sameKeys("the key index", s.indexed(e, held), visible)
}

// indexed returns the keys of the key index, without those that are gone.
func (s *modelStore) indexed(e storage.Engine, held contents) (keys []string) {
	for {
		err := e.Keys(s.t.Context(), storage.Range{}, false, func(k []byte) bool {
			if r, ok := held[modelKey{cluster.KeySlot(k), string(k)}]; ok && !r.Tombstone {
				keys = append(keys, string(k))
			}
			return true
		})
		if !errors.Is(err, storage.ErrNoIndex) {
			must(s.t, err)
			return keys
		}
		runtime.Gosched() // it is being built
	}
}

func (s *modelStore) sameKeys(what string, got, want []string) {
	s.t.Helper()
	slices.Sort(got)
	slices.Sort(want)
	if got = slices.Compact(got); !slices.Equal(got, want) {
		s.t.Fatalf("%s: %q, want %q", what, got, want)
	}
}

// checkPurge purges up to an LSN. That must drop all tombstones up to there, and no others.
func (s *modelStore) checkPurge(limit cluster.LSN) {
	s.t.Helper()
	before := s.e.Horizons()
	s.tidy(limit)
	for _, tag := range modelTags {
		shard := slotOf(tag).Shard()
		if horizon := s.e.Horizons()[shard]; horizon > max(limit, before[shard]) {
			s.t.Fatalf("a purge up to %d has raised a horizon to %d", limit, horizon)
		}
		for k, r := range s.checkRecords(s.e, shard, 0) {
			if r.Tombstone && r.LSN <= limit {
				s.t.Fatalf("a purge up to %d has left the tombstone of %q at %d",
					limit, k.key, r.LSN)
			}
		}
	}
}
