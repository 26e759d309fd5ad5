package rawtable

import (
	"context"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
)

// DropReference takes a reference out of the schema of its parents. Only that schema knows the
// reference, so it looks at every table. After an error, call it again.
func DropReference(ctx context.Context, n *kv.Node, child, index string) error {
	isIt := func(r format.Referrer) bool { return r.Is(child, index) }
	for table, err := range Tables(ctx, n) {
		if err != nil {
			return err
		}
		err = n.Transact(ctx, func(tx *kv.Tx) error {
			copies, err := tx.GetMany([][]byte{table.AnySchema()})
			if err != nil {
				return err
			}
			// Nobody deletes from a table whose schema is unreadable, so it needs no change.
			s, _ := format.DecodeSchema(copies[0].Value)
			if slices.ContainsFunc(s.Referrers, isIt) {
				s.Referrers = slices.DeleteFunc(s.Referrers, isIt)
				table.Partitioned = s.Partitioned
				table.WriteSchema(tx, s)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Protectors returns, for each of some records that are to be deleted together, the name of a table
// that keeps it from that, or "". Without the types nothing can cascade, so every reference acts as
// Restrict: a record may go only if all that refer to it go too. The error is kv.ErrTooLarge if the
// records have too many references for one transaction.
func Protectors(tx *kv.Tx, places []*Place) ([]string, error) {
	children, err := childrenOf(tx, places)
	if err != nil {
		return nil, err
	}
	going := map[child]bool{}
	for _, p := range places {
		going[p.asChild()] = true
	}
	protectors := make([]string, len(places))
	for again := true; again; { // a record that stays protects its own parents
		again = false
		for i, p := range places {
			stays := slices.IndexFunc(children[i], func(c child) bool { return !going[c] })
			if stays >= 0 && protectors[i] == "" {
				protectors[i] = children[i][stays].table
				again = true
				delete(going, p.asChild())
			}
		}
	}
	return protectors, nil
}

// child names a record.
type child struct{ table, id string }

func (p *Place) asChild() child {
	_, id := format.Locate(p.key)
	return child{p.table.Name(), id}
}

// childrenOf returns the children of each record. Of a table that has more than there are among the
// records, it returns enough to show that.
func childrenOf(tx *kv.Tx, places []*Place) ([][]child, error) {
	counts := map[string]int{}
	for _, p := range places {
		counts[p.table.Name()]++
	}
	var prefixes [][]byte
	var opts [][]kv.ScanOption
	var parents []int // for each prefix
	var tables []string
	for i, p := range places {
		if p.Old == nil {
			continue
		}
		for _, r := range p.schema.Referrers {
			table, holds, err := r.Child(tx, p.key)
			if err != nil {
				return nil, err
			}
			if !holds {
				continue
			}
			prefixes = append(prefixes, table.Entry(r.Index, p.Old.ID, ""))
			opts = append(opts, []kv.ScanOption{kv.KeysOnly(), kv.Limit(counts[r.Table] + 1)})
			parents = append(parents, i)
			tables = append(tables, r.Table)
		}
	}
	children := make([][]child, len(places))
	if prefixes == nil {
		return children, nil
	}
	door := hook.DoorOf[hook.Door[*kv.Node, kv.Reader, kv.ScanOption, kv.Item]](tx)
	found, err := door.ScanMany(prefixes, opts, new(int))
	if err != nil {
		return nil, err
	}
	for i, entries := range found {
		for _, it := range entries {
			children[parents[i]] = append(children[parents[i]],
				child{tables[i], string(it.Key[len(prefixes[i]):])})
		}
	}
	return children, nil
}
