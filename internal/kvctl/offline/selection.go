package offline

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// Selection collects the records that some queries cover. Fill it from one source, call Pages, and
// close it.
type Selection struct {
	queries []admin.Query
	sorter  sorter
	places  uint64 // records so far
	slots   [cluster.NumSlots]slotState
	schemas map[string]schemaAt // by the prefix of the table
}

type slotState struct {
	first   uint64           // records before this place were replaced by a full shard
	history *cluster.History // nil: versions are not known
}

type schemaAt struct {
	place uint64
	slot  cluster.Slot
	names map[int]string
}

// Select returns an empty selection.
func Select(queries ...admin.Query) *Selection {
	return &Selection{queries: queries, sorter: sorter{runBytes: 24 << 20},
		schemas: map[string]schemaAt{}}
}

// Close removes the temporary file.
func (s *Selection) Close() { s.sorter.close() }

// needs reports whether a query may cover a key of a shard.
func (s *Selection) needs(shard cluster.Shard) bool {
	return slices.ContainsFunc(s.queries, func(q admin.Query) bool {
		return q.Key == nil || cluster.KeySlot(q.Key).Shard() == shard
	})
}

// replace notes that the whole content of some slots follows.
func (s *Selection) replace(slots cluster.SlotSet, h *cluster.History) {
	for slot := range slots.All() {
		s.slots[slot] = slotState{s.places, h}
	}
}

// add takes the records of a block that lie in the slots.
func (s *Selection) add(block []byte, slots cluster.SlotSet) error {
	for ; len(block) > 0; s.places++ {
		r, size, err := record.Decode(block)
		if err != nil {
			return err
		}
		if slots.Has(r.Slot) && !record.Hidden(r.Slot, r.Key) {
			t, _ := format.Locate(r.Key)
			if t.Prefix != "" && bytes.Equal(r.Key, t.AnySchema()) {
				s.schemas[t.Prefix] = schemaAt{s.places, r.Slot, rawtable.IndexNames(r.Value)}
			}
			if slices.ContainsFunc(s.queries, func(q admin.Query) bool { return q.Covers(r.Key) }) {
				if err := s.sorter.add(s.places, block[:size]); err != nil {
					return err
				}
			}
		}
		block = block[size:]
	}
	return nil
}

// ReadBackup fills the selection from a backup that has been checked.
func (s *Selection) ReadBackup(ctx context.Context, set backupset.Set) error {
	ctx, closeFiles := context.WithCancel(ctx)
	defer closeFiles()
	for _, g := range set.Groups {
		for _, file := range g.Open(ctx) {
			if err := s.readFile(ctx, file, g.Last()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Selection) readFile(ctx context.Context, file io.Reader, last checkpoint.Summary) error {
	r := checkpoint.NewBackupReader(file, checkpoint.Limits{})
	for ctx.Err() == nil {
		section, err := r.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		switch {
		case section.Kind == checkpoint.ShardSection && section.Shard.Kind == checkpoint.Full:
			s.replace(section.Shard.Shard.Slots().Intersect(last.Slots), &last.History)
		case section.Kind == checkpoint.BlockSection:
			if err := s.add(section.Data, last.Slots); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

var errEnough = errors.New("the limit is reached")

// Pages answers one of the queries as a running cluster would have at that time.
func (s *Selection) Pages(
	ctx context.Context, q admin.Query, at time.Time, send func(admin.Page) error,
) error {
	var page admin.Page
	found := 0
	err := s.sorter.each(func(it item) error {
		r, _, err := record.Decode(it.record())
		if err != nil {
			return err
		}
		replaced := it.place() < s.slots[r.Slot].first
		expired := r.ExpiresAt != 0 && r.ExpiresAt <= at.UnixMilli()
		if replaced || r.Tombstone || expired || !q.Covers(r.Key) || !q.Accepts(r.Key, r.Value) {
			return nil
		}
		if q.Count {
			page.Count++
		} else if page.Add(s.entry(q, r)) {
			if err := errors.Join(send(page), ctx.Err()); err != nil {
				return err
			}
			page = admin.Page{}
		}
		found++
		if found == q.Limit {
			return errEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
		return err
	}
	return send(page)
}

func (s *Selection) entry(q admin.Query, r record.Record) admin.Entry {
	e := admin.Entry{Key: r.Key, Expires: r.ExpiresAt}
	if !q.KeysOnly {
		e.Value = r.Value
	}
	// The copy of a directory that was not closed has left its history, and so has no epochs.
	if h := s.slots[r.Slot].history; h != nil && !q.Export && h.VersionAt(r.LSN).Epoch() > 0 {
		e.Version = h.VersionAt(r.LSN).String()
	}
	if t, id := format.Locate(r.Key); id != "" && q.Export {
		if schema := s.schemas[t.Prefix]; schema.place >= s.slots[schema.slot].first {
			e.Indexes = schema.names
		}
	}
	return e
}
