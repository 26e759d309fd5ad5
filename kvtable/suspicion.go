package kvtable

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file decides whether a declaration fits the stored records. One that differs from those that
// were accepted raises a suspicion, and Prepare then reads all records. Only a record refuses a
// start.
//
// Records keep dropped fields for ever, so they cannot tell a renaming from two changes a year
// apart. And a declaration cannot tell whether any record is concerned. So a changed declaration
// raises a suspicion, and a scan of all records confirms or clears it. A type or a fingerprint that
// was accepted raises none.
//
// A type is current from each of its starts until a successor starts: one that only added fields to
// it, or that a scan cleared against it. A tool with fewer fields and a second service so have
// current types of their own. The nearest of them share the most paths with the new type. If a
// program finds itself alone again, as after a canary, it makes its type current too.
//
// These are the suspicions, each with the record that confirms it:
//
//   - A path has another kind than in a current type, and no wider one, and the nearest type does
//     not have that kind already. The record cannot be decoded, or holds something where bytes and
//     text are swapped.
//   - Against each nearest type, the new one drops a path, and adds one that the table never had.
//     The record holds something in a dropped field, and lacks an added one.
//   - An Upgrade comes with a new version, or goes. The record cannot be converted, would get other
//     keys, or has a field that the Upgrade has replaced.
//   - The function of the ID or of an index has a new fingerprint. The record would get other keys.
//
// A fingerprint is a hash of a function's results for ten made-up values. Each field's value
// derives from its JSON path, so an added field changes none. An executable that has passed in an
// earlier process is exempt, because a function may read a setting. Under MixedKeys, only Expires
// has a fingerprint.
//
// Fingerprints miss most changed conditions. So each Prepare compares the first 100 records, and
// refuses a function that gives other keys to most of those that it lists. Without a stored
// fingerprint it must be all of them. If several fingerprints were accepted, it refuses nothing,
// since another function may have written the records.
//
// The scan decodes each record once, and looks for doubted paths without building a value. It holds
// no snapshot, and only one page of records. BenchmarkSuspicion measures it.

// firstRecords is how many records each Prepare reads.
const firstRecords = 100

// suspicion is what Prepare looks for in the records.
type suspicion struct {
	*startup
	schema schema
	types  tableformat.Types

	doubts    []jsonvalue.Doubt
	probes    []*jsonvalue.Probe // of those doubts that decoding does not settle
	upgrade   bool               // an Upgrade comes or goes
	functions []*function        // the ID's, and those of the indexes that are stored

	value any // of the last record
	keys  []string
}

// function is that of the ID or of an index.
type function struct {
	index     *index // nil for the ID
	own       string // its fingerprint, if it has one
	accepted  []string
	isSuspect bool
	// These count among the first records: those that have keys, and would get others.
	listed, differing int
	failure           error // for the first of the latter
}

// examine fails with ErrSchema if a stored record contradicts the declaration.
func (s *startup) examine(ctx context.Context) error {
	sus := &suspicion{startup: s, value: s.newValue()}
	var accepted tableformat.Accepted
	if err := persist(ctx, func() (err error) {
		r := s.n.Reader(ctx)
		if accepted, sus.types, err = s.readAccepted(r); err == nil {
			sus.schema, err = s.readSchema(r, s.keys.AnySchema())
		}
		return err
	}); err != nil {
		return err
	}
	s.rememberTypes(sus.types)
	// A function may read a clock or the environment, and must not keep a restart from passing.
	isExempt := s.hasRunBefore(accepted)
	if err := sus.raise(accepted, isExempt); err != nil {
		return err
	}
	if err := persist(ctx, func() error {
		return sus.readFirst(s.n.Reader(ctx), !accepted.Has(s.ownType))
	}); err != nil {
		return err
	}
	for _, f := range sus.functions {
		if !isExempt && f.isContradicted() {
			return f.failure
		}
	}
	if sus.doubts == nil && !sus.upgrade &&
		!slices.ContainsFunc(sus.functions, func(f *function) bool { return f.isSuspect }) {
		return nil
	}
	s.cleared = sus.doubts
	return s.scanRecords(ctx, s.n, "compare the records with a changed declaration", sus.test,
		func() error { return nil })
}

// raise compares the declaration with those that were accepted.
func (s *suspicion) raise(accepted tableformat.Accepted, isExempt bool) error {
	s.doubts, s.upgrade = accepted.Doubts(s.ownType), accepted.ChangesUpgrade(s.ownType)
	for _, d := range s.doubts {
		if p := jsonvalue.NewProbe(d); p != nil {
			s.probes = append(s.probes, p)
		}
	}
	s.functions = []*function{{own: s.idPrint, accepted: accepted.ID}}
	for _, x := range s.indexes {
		stored := s.schema.Named(x.name)
		if !stored.Kept() {
			continue
		}
		if !x.isKindOf(stored) {
			return x.otherKind()
		}
		s.functions = append(s.functions, &function{index: x, own: s.indexPrints[x.place],
			accepted: accepted.Indexes[stored.Label()]})
	}
	for _, f := range s.functions {
		isNew := f.own != "" && len(f.accepted) > 0 && !slices.Contains(f.accepted, f.own)
		f.isSuspect = isNew && !isExempt
		if isNew && isExempt {
			s.isUnverified, s.hasOtherKeys = true, true
		}
	}
	return nil
}

// isContradicted reports whether the first records show a change that the fingerprint has missed,
// such as that of a partial index's condition.
func (f *function) isContradicted() bool {
	switch len(f.accepted) {
	case 0: // nothing says what the records were written with
		return f.differing > 0 && f.differing == f.listed
	case 1:
		return 2*f.differing > f.listed
	}
	return false // another accepted function may have written them
}

// readFirst learns the shapes of the keys from the first records, and counts those with other keys.
// It fails if a new type can decode none of them.
func (s *suspicion) readFirst(r kv.Reader, isNewType bool) error {
	for _, f := range s.functions {
		f.listed, f.differing, f.failure = 0, 0, nil
	}
	var undecodable error
	decoded := 0
	for h, err := range s.walk(r, span{}, firstRecords) {
		if err != nil {
			return err
		}
		rec := h.record
		s.seen.shapes.note(rec.ID)
		s.hasExpiries = s.hasExpiries || !rec.Expires.IsZero()
		if !rec.Expires.IsZero() && s.hasSum() {
			return fmt.Errorf("%w: record %q of table %q: %w",
				ErrSchema, rec.ID, s.name, tableformat.ErrExpires)
		}
		if rec.Version > s.options.Version {
			continue
		}
		if err := s.decodeInto(s.value, rec); err != nil {
			undecodable = cmp.Or(undecodable, err)
			continue
		}
		decoded++
		for _, f := range s.functions {
			s.count(f, rec)
		}
	}
	if isNewType && decoded == 0 && undecodable != nil {
		return s.cannotDecode(undecodable)
	}
	return nil
}

func (s *suspicion) count(f *function, rec *record) {
	listed, err := s.compare(f, rec)
	s.hasOtherKeys = s.hasOtherKeys || err != nil
	if len(listed) == 0 {
		return
	}
	f.listed++
	if err != nil {
		f.differing++
		f.failure = cmp.Or(f.failure, err)
	} else if f.index != nil {
		f.index.seen.shapes.note(listed...)
	}
}

// compare returns the keys that the last record has, and fails if a function gives it others.
func (s *suspicion) compare(f *function, rec *record) (listed []string, _ error) {
	x := f.index
	if x == nil {
		return []string{rec.ID}, s.checkID(rec, s.value)
	}
	in := rec.In(s.schema.Named(x.name).Number)
	if in == nil || in.Marked {
		return nil, nil
	}
	if s.keys = x.keysIn(s.keys, s.value); x.mayList(in.Keys, s.keys) {
		return in.Keys, nil
	} else if x.dependsOnGo(s.value) { // it proves no change of the function, and a check repairs it
		s.hasOtherKeys = true
		return nil, nil
	}
	return in.Keys, fmt.Errorf("%w: record %q has %q in %s, and would get %q; give the index or sum "+
		"a new name if its function or Options.Upgrade changes its keys, or call Check after a raw "+
		"write to the record", ErrSchema, rec.ID, in.Keys, x.title(), s.keys)
}

// test fails if a record confirms the suspicion.
func (s *suspicion) test(rec *record) error {
	if rec.Version > s.options.Version {
		return nil
	}
	for _, p := range s.probes {
		if rec.Version > p.Of.Version {
			continue
		}
		if e, confirms := p.Examine(rec.Data); confirms {
			return s.misread(rec, e)
		}
	}
	if err := s.decodeInto(s.value, rec); err != nil {
		return s.cannotDecode(err)
	}
	isConverted := s.upgrade && rec.Version < s.options.Version
	if isConverted {
		if err := s.checkWithoutUpgrade(s.types, rec); err != nil {
			return err
		}
	}
	for _, f := range s.functions {
		if f.isSuspect || isConverted {
			if _, err := s.compare(f, rec); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *suspicion) cannotDecode(err error) error {
	var changed []string
	for _, d := range s.doubts {
		changed = union(changed, d.Changed...)
	}
	if changed != nil {
		err = fmt.Errorf("%w; this program changes the type of the fields %q", err, changed)
	}
	return fmt.Errorf("%w; convert such records with Options.Upgrade under a higher "+
		"Options.Version, or change or delete them", err)
}

func (s *suspicion) misread(rec *record, e jsonvalue.Evidence) error {
	if e.Lacks == "" {
		return fmt.Errorf("%w: record %q of table %q holds something in the field %q, which this "+
			"program changes between bytes and text, and so would read as another value; raise "+
			"Options.Version, and convert it with Options.Upgrade",
			ErrSchema, rec.ID, s.name, e.Holds)
	}
	return fmt.Errorf("%w: record %q of table %q holds something in the field %q, which this "+
		"program drops, and lacks %q, which it adds and would read as zero; if that is a renaming, "+
		"keep the stored name in a json tag, or give a higher Options.Version an Upgrade; if the "+
		"two changes are unrelated, deploy one of them first",
		ErrSchema, rec.ID, s.name, e.Holds, e.Lacks)
}
