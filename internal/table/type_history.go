package table

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table/format"
)

// This file describes the type of the records, and asks the history of types whether a record of
// another version would be misread.

// CoarseType returns the program's type as every release describes it.
func (t *Table) CoarseType() jsonvalue.Type {
	var fields jsonvalue.Fields
	if t.Options.Codec == nil {
		fields = jsonvalue.FieldsOf(t.ValueType)
	}
	return jsonvalue.NewType(fields, t.Options.Version, t.Options.Upgrade != nil)
}

// ExactType returns CoarseType with the exact type of each field, or with the name of the codec.
func (t *Table) ExactType() jsonvalue.Type {
	if codec := t.Options.Codec; codec != nil {
		return t.CoarseType().WithExact(jsonvalue.CodecFields(codec.Name))
	}
	fields := jsonvalue.ExactFieldsOf(t.ValueType)
	if t.IsOfSequence() {
		fields["scope"] = "string:kvtable.Key" // as every release has stored it
	}
	return t.CoarseType().WithExact(fields)
}

// ReadTypes reads a table's history of types.
func ReadTypes(r kv.Reader, l format.Layout) (format.Types, error) {
	it, err := LookUp(r, l.Types())
	if err != nil {
		return format.Types{}, err
	}
	types, err := format.DecodeTypes(it.Value)
	if err != nil {
		return types, fmt.Errorf("%w: %w; delete the key %q", ErrSchema, err, l.Types())
	}
	return types, nil
}

// ReadAccepted returns the declarations that have passed, with the types that v0.7 has accepted.
func ReadAccepted(r kv.Reader, t *Table) (a format.Accepted, _ format.Types, _ error) {
	types, err := ReadTypes(r, t.Keys)
	if err != nil {
		return a, types, err
	}
	it, err := LookUp(r, t.Keys.Accepted())
	if err != nil {
		return a, types, err
	}
	a, err = format.DecodeAccepted(it.Value)
	if err != nil {
		return a, types, fmt.Errorf("%w: %w; delete the key %q", ErrSchema, err, t.Keys.Accepted())
	}
	a.Adopt(types)
	return a, types, nil
}

// RememberTypes gives the process the history as it will be once its start is accepted. It takes
// that of format.Accepted, which says which programs have had each type.
func (t *Table) RememberTypes(types format.Types) {
	own := t.CoarseType()
	if !types.Has(own) {
		types.Types = append(slices.Clip(types.Types), own)
	}
	t.lastTypes.Store(&types)
}

// CheckWithoutUpgrade fails if a program without Options.Upgrade would read zero from a record of a
// lower version, for what an earlier Upgrade has taken from another field.
func (t *Table) CheckWithoutUpgrade(types format.Types, rec *format.Record) error {
	if t.Options.Upgrade != nil || t.Options.Codec != nil {
		return nil
	}
	if rec.Version >= types.UpgradedBelow(t.Options.Version) {
		return nil
	}
	// Most records have no unknown field, and need not be taken apart.
	unknown, _ := t.jsonTypes.UnmarshalKnown(rec.Data, t.NewValue())
	if len(unknown) == 0 {
		return nil
	}
	m := t.jsonTypes.Misfit(t.ValueType, rec.Data)
	// Any unknown field may be the source. The history cannot tell a field that was dropped from
	// one that only a tool or a withdrawn release has lacked, and a write would lose it for good.
	mayFill := func(path string) bool { return types.MayFill(path, rec.Version) }
	if len(m.Unknown) > 0 && slices.ContainsFunc(m.Missing, mayFill) {
		return fmt.Errorf("%w: record %q of table %q has version %d: %w; keep Options.Upgrade "+
			"until a migration has rewritten it", ErrSchema, rec.ID, t.Name, rec.Version,
			misfitError(m))
	}
	return nil
}

// mayBeRenamed reports whether one of the newer fields may hold what one of the older ones held in
// some version.
func mayBeRenamed(types format.Types, version int, older, newer []string) bool {
	for _, to := range newer {
		for _, from := range older {
			if types.MayReplace(to, from, version) {
				return true
			}
		}
	}
	return false
}

func misfitError(m jsonvalue.Misfit) error {
	return fmt.Errorf("it lacks the fields %q, and has %q, which this program does not know",
		m.Missing, m.Unknown)
}

// checkNewer fails if this program would read zero from a record of a higher version, for what has
// another name there. To lack a field or to have an unknown one is an ordinary change, and so are
// both if the history shows that they have nothing to do with each other.
func (t *Table) checkNewer(data []byte) error {
	m := t.jsonTypes.Misfit(t.ValueType, data)
	if len(m.Missing) == 0 {
		return nil
	}
	if mayBeRenamed(t.historyOf(m.Unknown), t.Options.Version, m.Missing, m.Unknown) {
		return fmt.Errorf("%w; run a program of that version", misfitError(m))
	}
	return nil
}

// historyWait bounds a read of the history that a decoding needs.
const historyWait = 10 * time.Second

// historyOf returns the history as far as this process can learn it. It reads that anew only for a
// field which has come since it last did.
func (t *Table) historyOf(fields []string) (types format.Types) {
	if last := t.lastTypes.Load(); last != nil {
		types = *last
	}
	if !slices.ContainsFunc(fields, func(path string) bool { return !types.Knows(path) }) {
		return types
	}
	ctx, cancel := context.WithTimeout(context.Background(), historyWait)
	defer cancel()
	for n := range t.Sweeping.Range {
		r := n.(*kv.Node).Reader(ctx, kv.Linearizable())
		read, _, err := ReadAccepted(r, t)
		if err != nil {
			continue // another node may answer
		}
		t.lastTypes.Store(&read.History)
		return read.History
	}
	return types
}
