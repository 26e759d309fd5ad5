package sqlengine

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv/internal/jsonvalue"
)

// A function's result has neither the type nor the collation of a column. So a decimal comes out
// of it as text, which SQLite sorts above every number.

// passThrough are the functions that return one of their arguments.
var passThrough = []string{"coalesce", "ifnull", "nullif", "iif", "min", "max"}

// checkDecimalResults refuses the comparison of such a result with a numeral.
func (s *Statement) checkDecimalResults() error {
	for i, t := range s.tokens[:len(s.tokens)-1] {
		if !slices.ContainsFunc(passThrough, t.is) || s.tokens[i+1] != "(" {
			continue
		}
		end := i + 1 + closingParenthesis(s.tokens[i+1:])
		before := slices.Clone(s.tokens[:i])
		slices.Reverse(before)
		isCompared := comparesWithNumeral(s.tokens[end+1:]) || comparesWithNumeral(before)
		if isCompared && s.hasDecimalArgument(s.tokens[i+1:end+1]) {
			return fmt.Errorf("%s() of a decimal gives text, which does not compare as a number; "+
				"write CAST(%[1]s(…) AS REAL)", t)
		}
	}
	return nil
}

// closingParenthesis returns the index of the token that closes the first one.
func closingParenthesis(tokens []token) int {
	depth := 0
	for i, t := range tokens {
		switch t {
		case "(":
			depth++
		case ")":
			depth--
		}
		if depth == 0 {
			return i
		}
	}
	return len(tokens) - 1
}

// comparesWithNumeral reports whether tokens begin with a comparison and a numeral.
func comparesWithNumeral(tokens []token) bool {
	signs := []string{"=", "!", "<", ">", "is", "not", "between", "in"}
	if len(tokens) == 0 || !slices.ContainsFunc(signs, tokens[0].is) {
		return false
	}
	for _, t := range tokens {
		if !slices.ContainsFunc(signs, t.is) && t != "(" && t != "-" {
			_, err := strconv.ParseFloat(strings.Trim(string(t), "'"), 64)
			return err == nil
		}
	}
	return false
}

// hasDecimalArgument reports whether a list in parentheses has a decimal column as a whole element.
func (s *Statement) hasDecimalArgument(list []token) bool {
	for i := 1; i < len(list)-1; i++ {
		isWhole := slices.Contains([]token{"(", ",", "."}, list[i-1]) &&
			slices.Contains([]token{",", ")"}, list[i+1])
		if !isWhole || strings.HasPrefix(string(list[i]), "'") {
			continue
		}
		for _, t := range s.tables {
			column := t.named(list[i].name())
			if column >= 0 && t.used[column] && t.Columns[column].Kind == jsonvalue.DecimalColumn {
				return true
			}
		}
	}
	return false
}
