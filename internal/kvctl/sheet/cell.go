package sheet

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hessonite/kv/internal/kvctl/source"
)

// Cell is what a row has in one column.
type Cell struct {
	Column string
	value  any    // nil, a string, a json.Number, a bool, or a json.RawMessage with anything else
	stored string // a list or an object, as the record has it
}

// size returns about how much memory the value takes.
func (c Cell) size() int {
	text, _ := c.value.(string)
	raw, _ := c.value.(json.RawMessage)
	return len(text) + len(raw) + len(c.stored)
}

// Text returns a cell that stays text.
func Text(column, text string) Cell { return Cell{Column: column, value: text} }

// Scalar returns a cell for nil, a string, a json.Number or a bool.
func Scalar(column string, value any) Cell { return Cell{Column: column, value: value} }

// Fields returns a cell for each field of a JSON object, in their order. Any other JSON becomes one
// cell, in the column named whole.
func Fields(whole string, data []byte) (cells []Cell, isJSON bool) {
	if !json.Valid(data) || !utf8.Valid(data) {
		return nil, false
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	next := func(column string) {
		c := Cell{Column: column}
		from := d.InputOffset()
		_ = d.Decode(&c.value) // the text is valid
		switch c.value.(type) {
		case map[string]any, []any:
			c.value = json.RawMessage(source.JSON(c.value))
			c.stored = string(bytes.TrimLeft(data[from:d.InputOffset()], ": \t\r\n"))
		}
		cells = append(cells, c)
	}
	if bytes.TrimSpace(data)[0] != '{' {
		next(whole)
		return cells, true
	}
	_, _ = d.Token() // the opening brace
	for d.More() {
		token, _ := d.Token()
		name, _ := token.(string)
		if strings.HasPrefix(name, "(") || strings.HasPrefix(name, ".") {
			name = "." + name // it must not pass for a column that is no field
		}
		next(name)
	}
	return cells, true
}

// exact returns the cell as a program gets it, with CSV's quotes. Only text has those, so that a
// reader can tell an empty text from null, and "7" from 7.
func (c Cell) exact() string {
	switch v := c.value.(type) {
	case nil:
		return ""
	case string:
		return quoted(v)
	case json.Number:
		return string(v)
	case bool:
		return strconv.FormatBool(v)
	}
	if c.stored != "" {
		return quoted(c.stored)
	}
	return quoted(string(source.JSON(c.value)))
}

func quoted(text string) string { return `"` + strings.ReplaceAll(text, `"`, `""`) + `"` }

// shown returns the cell as a spreadsheet gets it, with CSV's quotes. LibreOffice splits a line at
// commas, semicolons and tabs alike, and a piece of a text could be a formula.
func (c Cell) shown() string {
	text := c.String()
	if strings.ContainsAny(text, ",;\t\r\n\"") || text != strings.TrimSpace(text) {
		return quoted(text)
	}
	return text
}

// exactDigits is how many digits a spreadsheet keeps of a number.
const exactDigits = 15

// String returns the cell as the file has it, before CSV's quotes.
func (c Cell) String() string {
	switch v := c.value.(type) {
	case nil:
		return ""
	case string:
		return asText(v)
	case json.Number:
		digits := strings.TrimPrefix(string(v), "-")
		if len(digits) > exactDigits && !strings.ContainsAny(digits, ".eE") {
			return "'" + string(v) // an ID must keep its last digits
		}
		return string(v)
	case bool:
		return strconv.FormatBool(v)
	}
	return asText(string(source.JSON(c.value)))
}

var (
	// converted matches texts of digits, signs and the words that numbers, times and dates have.
	converted = regexp.MustCompile(`(?i)^([^\pL\[{]|[etr]|[ap]m?|(jan|feb|m[aä]r|apr|ma[iy]|` +
		`ju[nl]|aug|sep|o[ck]t|nov|de[cz])\pL{0,6})+$`)
	// truth matches the other texts that are converted.
	truth = regexp.MustCompile(`(?i)^\s*(true|false|wahr|falsch|vrai|faux|#\S+[!?A])\s*$`)
)

// asText returns a text in a form that a spreadsheet neither runs nor converts.
func asText(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool {
		return source.Steers(r) && !strings.ContainsRune("\t\r\n", r)
	}) {
		text = string(source.JSON(text)) // the file may go to a terminal
	}
	first, _ := utf8.DecodeRuneInString(strings.TrimLeftFunc(text, unicode.IsSpace))
	isFormula := strings.ContainsRune("=+-@'＝＋－＠", first) || strings.IndexAny(text, "\t\r\n") == 0
	isNumberOrDate := strings.ContainsFunc(text, unicode.IsDigit) && converted.MatchString(text)
	if isFormula || isNumberOrDate || truth.MatchString(text) {
		return "'" + text
	}
	return text
}
