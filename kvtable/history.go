package kvtable

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file compares the type of the records with those that earlier programs had.

func (t *Table[T]) ownType() jsonvalue.Type {
	var fields jsonvalue.Fields
	if t.options.Codec == nil {
		fields = jsonvalue.FieldsOf(reflect.TypeFor[T]())
	}
	return jsonvalue.NewType(fields, t.options.Version, t.options.Upgrade != nil)
}

// checkType returns the table's history, unless a program's type clashes with it.
func checkType(r kv.Reader, l tableformat.Layout, own jsonvalue.Type) (tableformat.Types, error) {
	it, err := lookUp(r, l.Types())
	if err != nil {
		return tableformat.Types{}, err
	}
	types, err := tableformat.DecodeTypes(it.Value)
	if err != nil {
		return types, fmt.Errorf("%w: %w; delete the key %q", ErrSchema, err, l.Types())
	}
	switch d, clashes := types.Clash(own); {
	case !clashes:
		return types, nil
	case len(d.Changed) > 0:
		return types, fmt.Errorf("%w: it changes the type of the fields %q of table %q, and so "+
			"cannot read the stored records; raise Options.Version, and convert them with "+
			"Options.Upgrade", ErrSchema, d.Changed, l.Name())
	default:
		return types, fmt.Errorf("%w: it drops the fields %q of table %q and adds %q, which "+
			"stored records would have as zero; if that is a renaming, keep the stored name in a "+
			"json tag, or give a higher Options.Version an Upgrade; if the two changes are "+
			"unrelated, deploy one of them first", ErrSchema, d.Dropped, l.Name(), d.Added)
	}
}

// noteStart adds a program's type to the table's history. It is the last step of Prepare, so that a
// program which has failed to start counts for nothing.
func noteStart(ctx context.Context, n *kv.Node, l tableformat.Layout, own jsonvalue.Type) error {
	err := transact(ctx, n, func(tx *kv.Tx) error {
		types, err := checkType(tx, l, own)
		if err != nil {
			return err
		} else if types.Start(own) {
			l.WriteTypes(tx, types)
		}
		_, err = makeSecret(tx, l)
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

// checkRenamed fails if a record of another version both lacks a field and has an unknown one, so
// that a type would read zero for what now has another name. Either alone is an ordinary change.
func checkRenamed(types *jsonvalue.Types, of reflect.Type, data []byte) error {
	if m := types.Misfit(of, data); len(m.Missing) > 0 && len(m.Unknown) > 0 {
		return fmt.Errorf("it lacks the fields %q, and has %q, which this program does not know",
			m.Missing, m.Unknown)
	}
	return nil
}
