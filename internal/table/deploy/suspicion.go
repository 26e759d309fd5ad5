package deploy

import (
	"context"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file decides whether a declaration fits the stored records. One that differs from those that
// were accepted raises a suspicion, and Prepare then reads all records. Only a record refuses a
// start.
//
// Records keep dropped fields for ever, so they cannot tell a renaming from two changes a year
// apart. And a declaration cannot tell whether any record is concerned. So a changed declaration
// raises a suspicion, and a scan of all records confirms or clears it. A type that was accepted
// raises none.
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
//     text are swapped, or that a float, an array or a strict name would change.
//   - Against the program's own previous type, or else each nearest one, the new one drops a path,
//     and adds one that the table never had. The record holds something in a dropped field, and
//     lacks an added one. The paths of Options.Dropped do not count.
//   - An Upgrade comes with a new version, or goes. The record cannot be converted, would get other
//     keys, or has a field that the Upgrade has replaced.
//
// The scan decodes each record once, and looks for doubted paths without building a value. It holds
// no snapshot, and only one page of records. BenchmarkSuspicion measures it.

// suspicion is what Prepare looks for in the records.
type suspicion struct {
	*startup
	schema format.Schema
	types  format.Types

	doubts  []jsonvalue.Doubt
	probes  []*jsonvalue.Probe // of those doubts that decoding does not settle
	upgrade bool               // an Upgrade comes or goes

	value  any      // of the last record
	buffer []string // for its keys
}

// checkTags refuses a type with a field that JSON would drop, although no tag asks the store to.
func (s *startup) checkTags() error {
	if s.Options.Codec != nil {
		return nil
	}
	if err := jsonvalue.CheckTags(s.ValueType); err != nil {
		return fmt.Errorf("%w: table %q: %w", kv.ErrInvalid, s.Name, err)
	}
	return nil
}

// examine fails with ErrSchema if a stored record contradicts the declaration.
func (s *startup) examine(ctx context.Context) error {
	if err := s.checkDropped(); err != nil {
		return err
	}
	if err := s.checkTags(); err != nil {
		return err
	}
	sus := &suspicion{startup: s, value: s.NewValue()}
	var accepted format.Accepted
	err := steps.Persist(ctx, func() (err error) {
		r := s.n.Reader(ctx)
		accepted, sus.types, err = table.ReadAccepted(r, s.Table)
		if err != nil {
			return err
		}
		sus.schema, err = s.ReadSchema(r, s.Keys.AnySchema())
		return err
	})
	if err != nil {
		return err
	}
	s.RememberTypes(accepted.History)
	for _, x := range s.Indexes {
		stored := sus.schema.Named(x.Name)
		if stored.Kept() && !x.IsKindOf(stored) {
			return indexing.OtherKindError(x)
		}
	}
	s.cleared = accepted.Doubts(s.ownType) // the start fails unless all of them are cleared
	sus.doubts = s.withoutDropped(s.cleared)
	sus.upgrade = accepted.ChangesUpgrade(s.ownType)
	for _, d := range sus.doubts {
		if p := jsonvalue.NewProbe(d); p != nil {
			sus.probes = append(sus.probes, p)
		}
	}
	found, err := sus.takeSample(ctx)
	if err != nil {
		return err
	}
	if !accepted.Has(s.ownType) && found.decoded == 0 && found.undecodable != nil {
		return sus.undecodableError(found.undecodable)
	}
	if sus.doubts != nil || sus.upgrade {
		const work = "compare the records with a changed declaration"
		err := steps.ScanRecords(ctx, s.n, s.Table, work, steps.FullSpeed, sus.checkRecord)
		if err != nil {
			return err
		}
	}
	if err := s.judgeExpiries(ctx, found); err != nil {
		return err
	}
	return sus.judgeKeys(ctx, found)
}

// checkRecord fails if a record confirms the suspicion.
func (s *suspicion) checkRecord(rec *format.Record) error {
	if rec.Version > s.Options.Version {
		return nil
	}
	for _, p := range s.probes {
		if rec.Version > p.Of.Version {
			continue
		}
		if e, confirms := p.Examine(rec.Data); confirms {
			return s.misreadError(rec, e)
		}
	}
	if err := s.DecodeInto(s.value, rec); err != nil {
		return s.undecodableError(err)
	}
	if !s.upgrade || rec.Version == s.Options.Version {
		return nil
	}
	if err := s.CheckWithoutUpgrade(s.types, rec); err != nil {
		return err
	}
	if err := s.CheckID(rec, s.value); err != nil {
		return err
	}
	for _, x := range s.Indexes {
		if err := s.compareKeys(x, rec); err != nil {
			return fmt.Errorf("%w; give it a new name if Options.Upgrade changes its keys", err)
		}
	}
	return nil
}

// undecodableError adds the changed fields and the remedy to the error of a record's decoding.
func (s *suspicion) undecodableError(err error) error {
	var changed []string
	for _, d := range s.doubts {
		changed = union(changed, d.Changed...)
	}
	if changed != nil {
		err = fmt.Errorf("%w; this program changes the type of the fields %q", err, changed)
	}
	return fmt.Errorf("%w; convert such records with Options.Upgrade under a higher "+
		"Options.Version, which loses nothing, or change or delete them", err)
}

// misreadError refuses a type that would decode a record, but as another value.
func (s *suspicion) misreadError(rec *format.Record, e jsonvalue.Evidence) error {
	if e.Lacks == "" {
		return fmt.Errorf("%w: record %q of table %q holds something in the field %q, which this "+
			"program %s, and so would read as another value; raise Options.Version, and convert "+
			"it with Options.Upgrade", table.ErrSchema, rec.ID, s.Name, e.Holds, e.Change)
	}
	return fmt.Errorf("%w: record %q of table %q holds something in the field %q, which this "+
		"program drops, and lacks %q, which it adds and would read as zero; if that is a "+
		"renaming, keep the stored name in a json tag, which is the safe choice, or give a higher "+
		"Options.Version an Upgrade; only if the two changes are unrelated, list %q in "+
		"Options.Dropped, and %q then reads as zero",
		table.ErrSchema, rec.ID, s.Name, e.Holds, e.Lacks, e.Holds, e.Lacks)
}
