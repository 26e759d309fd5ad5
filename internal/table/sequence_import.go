package table

import "github.com/hessonite/kv"

// This file has what kvctl's insertions need of sequences.

// LastNumberIn returns the number in a value of a table for which IsOfSequence is true.
func LastNumberIn(v any) int64 { return v.(*lastNumber).Last }

// RaiseScopesOf raises the last number to at least last, in the scope of each ID that ends with an
// integer. It reports whether it has raised one. The transaction must not call Next.
func (s *Sequence) RaiseScopesOf(tx *kv.Tx, ids []Key, last int64) (raised bool, _ error) {
	var scopes []Key
	seen := map[Key]bool{}
	for _, id := range ids {
		scope, _, ok := splitNumber(id.Text)
		if ok && !seen[scope] {
			seen[scope] = true
			scopes = append(scopes, scope)
		}
	}
	stored, err := s.readLast(tx, scopes)
	if err != nil {
		return false, err
	}
	for i, scope := range scopes {
		if stored[i] >= last {
			continue
		}
		v := &lastNumber{Scope: scope, Table: s.Table.Name, Last: last}
		if err := s.Numbers.Put(tx, v, true); err != nil {
			return false, err
		}
		raised = true
	}
	return raised, nil
}
