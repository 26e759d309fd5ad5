package sqlengine

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// This file reads from the text of a statement what SQLite does not report.

// token is a word, a literal, a quoted name or a sign.
type token string

var tokenPattern = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?(?:\*/|$)` + // comments
	`|'(?:[^']|'')*'?|"(?:[^"]|"")*"?|` + "`(?:[^`]|``)*`?" + `|\[[^\]]*\]?` + // quoted
	`|(?:\d[\d_]*(?:\.[\d_]*)?|\.\d[\d_]*)(?:[eE][-+]?\d+)?\w*` + // numbers
	`|[\w$[:^ascii:]]+|\S`)

// tokenize leaves out white space and comments.
func tokenize(text string) (tokens []token) {
	for _, found := range tokenPattern.FindAllString(text, -1) {
		if found != "\ufeff" && !strings.HasPrefix(found, "--") && !strings.HasPrefix(found, "/*") {
			tokens = append(tokens, token(strings.TrimPrefix(found, "\ufeff")))
		}
	}
	return tokens
}

// is reports whether the token is a keyword, which is given in lower case.
func (t token) is(keyword string) bool { return fold(string(t)) == keyword }

// name returns a name without its quotes.
func (t token) name() string {
	text := string(t)
	quote := text[:1]
	switch quote {
	case "[":
		return text[1 : len(text)-1]
	case `"`, "'", "`":
		return strings.ReplaceAll(text[1:len(text)-1], quote+quote, quote)
	}
	return text
}

// hasWord reports whether a statement has a keyword or a name without quotes.
func hasWord(tokens []token, word string) bool {
	return slices.ContainsFunc(tokens, func(t token) bool { return t.is(word) })
}

var errOtherStatement = errors.New("give a SELECT, INSERT, UPDATE or DELETE")

// checkText refuses what SQLite would take for something else than it says.
func checkText(text string, tokens []token) error {
	if !utf8.ValidString(text) || strings.Contains(text, "\x00") {
		return errors.New("the statement is no UTF-8 text; write bytes as x'00ff'")
	}
	firstWords := []string{"select", "with", "values", "insert", "replace", "update", "delete"}
	if len(tokens) == 0 || !slices.ContainsFunc(firstWords, tokens[0].is) {
		return errOtherStatement
	}
	for i, t := range tokens[1:] {
		before := tokens[i]
		if before == ";" && t != ";" {
			return errors.New("give only one statement")
		}
		if err := checkInteger(t, before == "-"); err != nil {
			return err
		}
	}
	return nil
}

// checkInteger refuses an integer that SQLite would round, or in hexadecimal take for a negative
// one.
func checkInteger(t token, isNegative bool) error {
	digits, isHex := strings.CutPrefix(fold(strings.ReplaceAll(string(t), "_", "")), "0x")
	base := 10
	if isHex {
		base = 16
	} else if strings.Trim(digits, "0123456789") != "" {
		return nil
	}
	n, err := strconv.ParseUint(digits, base, 64)
	switch {
	case t[0] == '_', errors.Is(err, strconv.ErrSyntax):
		return nil
	case n <= math.MaxInt64, n == 1<<63 && isNegative && !isHex:
		return nil
	case err != nil || isNegative:
		return fmt.Errorf("SQLite would round %.40s; for a decimal, write it in single quotes", t)
	}
	return fmt.Errorf("SQLite has no integer as large as %s; write uint('%d')", t, n)
}

// conflictClause returns the word after the OR of an INSERT or UPDATE that has compiled, or "".
func conflictClause(tokens []token) string {
	for i, t := range tokens[:len(tokens)-2] {
		if (t.is("insert") || t.is("update")) && tokens[i+1].is("or") {
			return strings.ToUpper(string(tokens[i+2]))
		}
		if t.is("replace") && tokens[i+1].is("into") {
			return "REPLACE"
		}
	}
	return ""
}

// insertedNames returns the list of columns in an INSERT that has compiled. A virtual table cannot
// tell a column that is left out from one that gets NULL.
func insertedNames(tokens []token) (names []string, hasList bool) {
	rest := tokens[slices.IndexFunc(tokens, func(t token) bool { return t.is("into") })+2:]
	for rest[0] == "." || rest[0].is("as") {
		rest = rest[2:]
	}
	if rest[0] != "(" {
		return nil, rest[0].is("default")
	}
	for _, t := range rest[1:slices.Index(rest, ")")] {
		if t != "," {
			names = append(names, t.name())
		}
	}
	return names, true
}
