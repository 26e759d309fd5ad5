package deploy

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file compares the records at both ends of a table with the functions of a build that starts.
// Where IDs grow, those are the oldest and the newest. The background check compares the others.

// sample is what some records have shown.
type sample struct {
	read, decoded int

	// Each error and contradiction is about the first such record.
	undecodable error
	unfit       error                     // it has another ID, or a function panics on it
	otherKeys   map[string]*contradiction // by index
	expiries    indexing.ExpiryTally
}

// takeSample reads as many records as sampleSize calls for.
func (s *suspicion) takeSample(ctx context.Context) (*sample, error) {
	var found *sample
	err := steps.Persist(ctx, func() error {
		size, err := s.sampleSize(ctx)
		if err != nil {
			return err
		}
		found = &sample{otherKeys: map[string]*contradiction{}}
		found.expiries.Ranks = s.expiry.history
		return s.readEnds(ctx, size, found)
	})
	return found, err
}

// readEnds adds some records from each end of the table to a sample, until the ends meet. The store
// takes most of the time, so the two scans run side by side.
func (s *suspicion) readEnds(ctx context.Context, size int, found *sample) error {
	var scans sync.WaitGroup
	defer scans.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lows, highs := make(chan scanned), make(chan scanned)
	scans.Go(func() { s.scanInto(ctx, lows, kv.Limit(size)) })
	scans.Go(func() { s.scanInto(ctx, highs, kv.Limit(size), kv.Reverse()) })
	for low := range lows {
		high := <-highs
		if err := cmp.Or(low.err, high.err); err != nil {
			return err
		}
		order := bytes.Compare(low.Key, high.Key)
		if order > 0 {
			break
		}
		if err := s.addTo(found, low.Item); err != nil {
			return err
		}
		if order == 0 { // both ends have reached the same record
			return nil
		}
		if err := s.addTo(found, high.Item); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// scanned is what a scan yields.
type scanned struct {
	kv.Item
	err error
}

// scanInto sends the table's records to a channel until ctx ends, and then closes that.
func (s *suspicion) scanInto(ctx context.Context, to chan<- scanned, opts ...kv.ScanOption) {
	defer close(to)
	for it, err := range s.n.Reader(ctx).Scan([]byte(s.Keys.Records()), opts...) {
		select {
		case to <- scanned{it, err}:
		case <-ctx.Done():
			return
		}
	}
}

// addTo adds a record to a sample. It fails for one that refuses any build.
func (s *suspicion) addTo(found *sample, it kv.Item) error {
	rec, err := s.Parse(it)
	if err != nil {
		return err
	}
	if !rec.Expires.IsZero() && s.HasSum() {
		return fmt.Errorf("%w: record %q of table %q: %w",
			table.ErrSchema, rec.ID, s.Name, format.ErrExpires)
	}
	found.read++
	s.Seen.Shapes.Note(rec.ID)
	if rec.Version <= s.Options.Version {
		found.unfit = cmp.Or(found.unfit, s.compareFunctions(found, rec))
	}
	return nil
}

// compareFunctions notes which functions a record contradicts. It fails for another ID or a panic.
func (s *suspicion) compareFunctions(found *sample, rec *format.Record) (err error) {
	defer s.RecoverForRecord(rec, &err)
	if err := s.DecodeInto(s.value, rec); err != nil {
		found.undecodable = cmp.Or(found.undecodable, err)
		return nil
	}
	found.decoded++
	found.expiries.Add(s.Table, s.n, rec, s.value)
	for _, x := range s.Indexes {
		if found.otherKeys[x.Name] != nil {
			continue
		}
		if err := s.compareKeys(x, rec); err != nil {
			found.otherKeys[x.Name] = &contradiction{err, newQuestion(x, rec, s.buffer)}
		}
	}
	return s.CheckID(rec, s.value)
}

// compareKeys fails if the record that was decoded last would get other keys in an index.
func (s *suspicion) compareKeys(x *table.Index, rec *format.Record) error {
	stored := s.schema.Named(x.Name)
	in := rec.In(stored.Number)
	if !stored.Kept() || in == nil || in.Marked {
		return nil
	}
	s.buffer = x.KeysIn(s.buffer, s.value)
	if !x.MayList(in.Keys, s.buffer) {
		return fmt.Errorf("%w: record %q has %.500q in %s, and would get %.500q",
			table.ErrSchema, rec.ID, in.Keys, x.Title(), s.buffer)
	}
	x.Seen.Shapes.Note(in.Keys...)
	return nil
}
