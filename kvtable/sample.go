package kvtable

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file has the checks with which Prepare finds a declaration that does not fit the records.

// The sample has sampleSize records from each end of the table, and as many from each of
// sampleSpots places in between.
const sampleSize, sampleSpots = 30, 8

// sample is what Prepare has found in the records so far.
type sample struct {
	schema
	types         tableformat.Types
	upgradedBelow int // records of lower versions have needed an Upgrade
	seen          map[string]bool
	// own counts the records of the program's version, and all those of lower versions too.
	own, all decodings
	failure  error // the first
	// otherKeys has, by the name of an index, an error for each record that would get other keys.
	otherKeys map[string][]error
}

type decodings struct{ good, bad int }

func (d *decodings) add(err error) {
	if err == nil {
		d.good++
	} else {
		d.bad++
	}
}

// verdict fails if the program can read nothing. It must be able to start beside one bad record.
func (s *sample) verdict() error {
	if s.all.good == 0 && s.all.bad > 0 || s.own.good == 0 && s.own.bad > 1 {
		return fmt.Errorf("%w; so it is with all records of that version in a sample. If a field "+
			"has another type, raise Options.Version, and convert it with Options.Upgrade", s.failure)
	}
	return nil
}

func (t *table) checkSample(ctx context.Context, n *kv.Node, types tableformat.Types) error {
	r, base := n.Reader(ctx), t.keys.Records()
	stored, err := t.readSchema(r, t.keys.AnySchema())
	if err != nil {
		return err
	}
	for _, x := range stored.Indexes {
		if known := t.index(x.Name); x.Kept() && known != nil && !known.isKindOf(x) {
			return known.otherKind()
		} else if x.Kept() && x.Unique && known == nil {
			return lacksUnique(t.name, x.Name)
		}
	}
	s := &sample{schema: stored, types: types, seen: map[string]bool{},
		otherKeys:     map[string][]error{},
		upgradedBelow: upgradedBelow(types, t.options.Version)}
	for _, reverse := range []bool{false, true} {
		for h, err := range t.walk(r, span{reverse: reverse}, sampleSize) {
			if err == nil {
				err = t.checkRecord(s, h.record)
			}
			if err != nil {
				return err
			}
		}
	}
	if len(s.seen) < 2*sampleSize {
		return t.judge(ctx, n, s) // the ends have met
	}
	// A scan that is not sorted goes slot by slot, which has nothing to do with the order of IDs.
	// The copies of the schema lend it a hash tag in each shard to begin at.
	copies := t.keys.Schemas()
	for shard := 0; shard < len(copies); shard += len(copies) / sampleSpots {
		begin := kv.After(append([]byte(base), copies[shard]...))
		for it, err := range n.Scan(ctx, []byte(base), begin, kv.Limit(sampleSize)) {
			// The ends have shown that the format fits, so one stray key need not stop the process.
			if rec, _ := t.parse(it); err == nil && rec != nil {
				err = t.checkRecord(s, rec)
			}
			if err != nil {
				return err
			}
		}
	}
	return t.judge(ctx, n, s)
}

// judge fails if the function of an index has changed, unless another build explains the keys. A
// check then gives the records those of this one.
func (t *table) judge(ctx context.Context, n *kv.Node, s *sample) error {
	if len(s.otherKeys) == 0 {
		return s.verdict()
	}
	list, err := t.readChecks(n.Reader(ctx))
	if err != nil {
		return err
	}
	requested, err := t.isRequested(n.Reader(ctx)) // Prepare waits for that check, and asks again
	if err != nil {
		return err
	}
	isBack := len(list.Programs) > 1 && slices.Contains(list.Programs, checkerOf(n).program())
	for _, x := range t.indexes {
		failures, rewritten := s.otherKeys[x.name], slices.Contains(list.Rewritten, x.name)
		// The other build has passed a sample too, so it differs in few keys. A rollback may be a
		// new executable, and may come before any repair.
		explained := isBack && rewritten || (isBack || rewritten) && len(failures) <= sampleSize
		if failures != nil && (requested || !explained) {
			return failures[0]
		}
	}
	if err := s.verdict(); err != nil {
		return err
	}
	// This matters only if the build has checked before. A store that is full must not stop it.
	_ = t.editChecks(ctx, n, func(_ *checks, own *build, now time.Time) { own.Doubted = now })
	return nil
}

func (x *index) otherKind() error {
	return fmt.Errorf("%w: %s has the name of a stored index or sum of another kind; give it a "+
		"new name", ErrSchema, x.title())
}

func (t *table) checkRecord(s *sample, rec *record) error {
	if s.seen[rec.ID] {
		return nil
	}
	s.seen[rec.ID] = true
	t.seen.shapes.note(rec.ID)
	if !rec.Expires.IsZero() && t.hasSum() {
		return fmt.Errorf("%w: record %q of table %q: %w",
			ErrSchema, rec.ID, t.name, tableformat.ErrExpires)
	}
	if rec.Version > t.options.Version {
		return nil
	}
	v, err := t.decode(rec)
	s.all.add(err)
	if rec.Version == t.options.Version {
		s.own.add(err)
	}
	if err != nil {
		s.failure = cmp.Or(s.failure, err)
		return nil
	}
	if rec.Version < s.upgradedBelow && t.options.Upgrade == nil && t.options.Codec == nil {
		m := t.jsonTypes.Misfit(t.valueType, rec.Data)
		if mayBeRenamed(s.types, rec.Version, m.Unknown, m.Missing) {
			return fmt.Errorf("%w: record %q of table %q has version %d: %w; keep Options.Upgrade "+
				"until Rewrite has run", ErrSchema, rec.ID, t.name, rec.Version, misfitError(m))
		}
	}
	if err := t.checkID(rec, v); err != nil {
		return err
	}
	for _, x := range t.indexes {
		stored := s.Named(x.name)
		in := rec.In(stored.Number)
		if !stored.Kept() || in == nil || in.Marked {
			continue
		} else if keys := x.keysOf(v); x.mayList(in.Keys, keys) {
			x.seen.shapes.note(in.Keys...)
		} else {
			s.otherKeys[x.name] = append(s.otherKeys[x.name], fmt.Errorf("%w: record %q has %q in "+
				"%s, and would get %q; give a changed index or sum a new name, or call Check after "+
				"a raw write to the record", ErrSchema, rec.ID, in.Keys, x.title(), keys))
		}
	}
	return nil
}

func (t *table) checkID(rec *record, v any) error {
	if id := t.id(v); id.text != rec.ID {
		return fmt.Errorf("%w: record %q of table %q would have the ID %q; IDs cannot change",
			ErrSchema, rec.ID, t.name, id)
	}
	return nil
}
