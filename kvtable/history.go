package kvtable

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file compares the type of the records with those that earlier programs had.

func (t *table) ownType() jsonvalue.Type {
	var fields jsonvalue.Fields
	if t.options.Codec == nil {
		fields = jsonvalue.FieldsOf(t.valueType)
	}
	return jsonvalue.NewType(fields, t.options.Version, t.options.Upgrade != nil)
}

func readTypes(r kv.Reader, l tableformat.Layout) (tableformat.Types, error) {
	it, err := lookUp(r, l.Types())
	if err != nil {
		return tableformat.Types{}, err
	}
	types, err := tableformat.DecodeTypes(it.Value)
	if err != nil {
		return types, fmt.Errorf("%w: %w; delete the key %q", ErrSchema, err, l.Types())
	}
	return types, nil
}

// checkType returns the table's history, unless a program's type clashes with it.
func (t *table) checkType(r kv.Reader, host string) (tableformat.Types, error) {
	types, err := readTypes(r, t.keys)
	if err != nil {
		return types, err
	}
	d, clashes := types.Clash(host, t.ownType())
	if !clashes {
		return types, nil
	} else if len(d.Changed) > 0 {
		return types, fmt.Errorf("%w: it changes the type of the fields %q of table %q, and so "+
			"cannot read the stored records; raise Options.Version, and convert them with "+
			"Options.Upgrade", ErrSchema, d.Changed, t.name)
	}
	// A field that records have and the history lacks is not new. The program is then older than
	// the history, whose first type may be the slip, or that of another service.
	stored, err := t.hasRecordWith(peek(r), slices.DeleteFunc(slices.Clone(d.Added), types.Knows))
	if stored || err != nil {
		return types, err
	}
	return types, fmt.Errorf("%w: it drops the fields %q of table %q and adds %q, which "+
		"stored records would have as zero; if that is a renaming, keep the stored name in a "+
		"json tag, or give a higher Options.Version an Upgrade; if the two changes are "+
		"unrelated, deploy one of them first", ErrSchema, d.Dropped, t.name, d.Added)
}

// hasRecordWith reports whether a record of the program's version, at either end of the table, has
// one of some fields.
func (t *table) hasRecordWith(r kv.Reader, paths []string) (bool, error) {
	fields := t.ownType().Fields
	for _, reverse := range []bool{false, true} {
		for h, err := range t.walk(r, span{reverse: reverse}, sampleSize) {
			if err != nil {
				return false, err
			}
			held := fields.Held(h.Data)
			for _, path := range paths {
				if _, found := held[path]; found && h.Version == t.options.Version {
					return true, nil
				}
			}
		}
	}
	return false, nil
}

// noteStart adds a program's type to the table's history. It is the last step of Prepare, so that a
// program which has failed to start counts for nothing.
func (t *table) noteStart(ctx context.Context, n *kv.Node) error {
	host := n.Status().ID
	err := transact(ctx, n, func(tx *kv.Tx) error {
		types, err := t.checkType(tx, host)
		if err != nil {
			return err
		} else if types.Start(host, t.ownType()) {
			t.keys.WriteTypes(tx, types)
		}
		_, err = makeSecret(tx, t.keys)
		return err
	})
	if errors.Is(err, kv.ErrFull) { // the program must start, to delete something
		return nil
	}
	return err
}

// upgradedBelow returns the highest version, up to a program's own, for which a program has
// converted the records of lower versions.
func upgradedBelow(types tableformat.Types, own int) (version int) {
	for _, t := range types.Types {
		if t.Upgrades && t.Version <= own {
			version = max(version, t.Version)
		}
	}
	return version
}

// mayBeRenamed reports whether one of the newer fields may hold what one of the older ones held in
// some version.
func mayBeRenamed(types tableformat.Types, version int, older, newer []string) bool {
	return slices.ContainsFunc(newer, func(to string) bool {
		return slices.ContainsFunc(older,
			func(from string) bool { return types.MayReplace(to, from, version) })
	})
}

func misfitError(m jsonvalue.Misfit) error {
	return fmt.Errorf("it lacks the fields %q, and has %q, which this program does not know",
		m.Missing, m.Unknown)
}

// checkNewer fails if this program would read zero from a record of a higher version, for what has
// another name there. To lack a field or to have an unknown one is an ordinary change, and so are
// both if the history shows that they have nothing to do with each other.
func (t *table) checkNewer(data []byte) error {
	m := t.jsonTypes.Misfit(t.valueType, data)
	if len(m.Missing) > 0 &&
		mayBeRenamed(t.historyOf(m.Unknown), t.options.Version, m.Missing, m.Unknown) {
		return fmt.Errorf("%w; run a program of that version", misfitError(m))
	}
	return nil
}

// historyOf returns the history as far as this process can learn it. It reads that anew only for a
// field which has come since it last did.
func (t *table) historyOf(fields []string) (types tableformat.Types) {
	if last := t.lastTypes.Load(); last != nil {
		types = *last
	}
	if !slices.ContainsFunc(fields, func(path string) bool { return !types.Knows(path) }) {
		return types
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkWait)
	defer cancel()
	for n := range t.sweeping.Range {
		if read, err := readTypes(n.(*kv.Node).Reader(ctx, kv.Linearizable()), t.keys); err == nil {
			t.lastTypes.Store(&read)
			return read
		}
	}
	return types
}
