package sqlengine

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv/internal/jsonvalue"
)

// This file refuses to compare a bool with a constant that it can never equal. Other databases take
// paid = 'true', but SQLite would silently select no row.

// checkBool checks a constant that the planner has shown. It sees any constant, but not in every
// place.
func (t *virtualTable) checkBool(column int, constant sqlite3.Value) {
	switch valueOf(constant) {
	case nil, int64(0), int64(1), "0", "1", 0.0, 1.0:
	default:
		_ = t.statement.fail(boolError(t.Columns[column].SQLName, sqlite3.Quote(valueOf(constant))))
	}
}

func boolError(column, constant string) error {
	return fmt.Errorf("%s is true or false, without quotes, and never %s", column, constant)
}

// checkQuotedBools finds the most common of those constants in the text. So it also sees them in a
// CASE, in a list, and for a column of a CSV file.
func (s *Statement) checkQuotedBools() error {
	comparisons := []string{"=", "!", "<", ">", "is", "not", "in"}
	quoted := []string{"'true'", "'false'", "'t'", "'f'"}
	for i, t := range s.tokens {
		rest := s.tokens[i+1:]
		for len(rest) > 0 && slices.ContainsFunc(comparisons, rest[0].is) {
			rest = rest[1:]
		}
		if len(rest) == len(s.tokens[i+1:]) || len(rest) == 0 {
			continue
		}
		if rest[0] == "(" {
			rest = rest[1:]
		}
		isName := !strings.HasPrefix(string(t), "'")
		// The value of an assignment is checked with all others that a statement writes.
		isSet := s.target != nil && i > 0 && (s.tokens[i-1].is("set") || s.tokens[i-1] == ",")
		if slices.ContainsFunc(quoted, rest[0].is) && isName && !isSet && s.isOnlyBool(t.name()) {
			return boolError(t.name(), string(rest[0]))
		}
	}
	return nil
}

// isOnlyBool reports whether a name is that of a bool wherever the statement may read it.
func (s *Statement) isOnlyBool(column string) bool {
	var kinds []jsonvalue.ColumnKind
	for _, t := range s.tables {
		if i := t.named(column); i >= 0 && t.used[i] {
			kinds = append(kinds, t.Columns[i].Kind)
		}
	}
	for _, f := range s.options.Files {
		declared, _, _, _, _, err := s.db.TableColumnMetadata("temp", f.Name, column)
		if err == nil {
			kinds = append(kinds, kindOf(declared))
		} else if _, isDatabase := s.db.ReadOnly(f.Name); isDatabase {
			return false // its columns may hold anything
		}
	}
	return slices.Equal(slices.Compact(kinds), []jsonvalue.ColumnKind{jsonvalue.BoolColumn})
}
