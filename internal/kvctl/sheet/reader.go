package sheet

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hessonite/kv/internal/textfile"
)

// This file reads CSV as people and spreadsheets save it. Where it would have to guess, it fails
// with the cause.

// Table is a CSV file whose first row names its columns.
type Table struct {
	Columns []Column

	file      io.ReadSeeker
	separator rune
	skipsLine bool // the first line only names the separator
	isPadded  bool // a space follows each separator
	hasMark   bool // a byte-order mark, as Writer puts it before texts with apostrophes
}

// Inspect reads a whole file, to find its separator, its columns and their kinds.
func Inspect(file io.ReadSeeker) (*Table, error) {
	t := &Table{file: file}
	if err := t.findDialect(); err != nil {
		return nil, err
	}
	var surveys []survey
	for r, err := range t.records() {
		if err != nil {
			return nil, err
		}
		if surveys == nil {
			if err := t.takeHeader(r); err != nil {
				return nil, err
			}
			surveys = make([]survey, len(t.Columns))
			continue
		}
		if err := t.checkWidth(r); err != nil {
			return nil, err
		}
		for i := range surveys {
			surveys[i].add(r.cells[i])
		}
	}
	if surveys == nil {
		return nil, errors.New("it is empty; a CSV file begins with the names of its columns")
	}
	for i, s := range surveys {
		s.decide(&t.Columns[i], t.separator)
	}
	return t, nil
}

// Rows reads the file again. Each value is nil, a string, an int64 or a bool.
func (t *Table) Rows() iter.Seq2[[]any, error] {
	return func(yield func([]any, error) bool) {
		isHeader := true
		for r, err := range t.records() {
			if err == nil {
				err = t.checkWidth(r)
			}
			if err != nil {
				yield(nil, err)
				return
			}
			if isHeader {
				isHeader = false
				continue
			}
			row := make([]any, len(t.Columns))
			for i, c := range t.Columns {
				row[i] = c.value(r.cells[i])
			}
			if !yield(row, nil) {
				return
			}
		}
	}
}

// record is a row of the file that is not empty.
type record struct {
	line  int
	cells []string
}

// filled returns the cells up to the last one that is not blank.
func (r record) filled() []string {
	cells := r.cells
	for len(cells) > 0 && strings.TrimSpace(cells[len(cells)-1]) == "" {
		cells = cells[:len(cells)-1]
	}
	return cells
}

// records reads the file from its start.
func (t *Table) records() iter.Seq2[record, error] {
	return func(yield func(record, error) bool) {
		if _, err := t.file.Seek(0, io.SeekStart); err != nil {
			yield(record{}, err)
			return
		}
		in := csv.NewReader(textfile.NewReader(t.file))
		in.Comma = t.separator
		in.FieldsPerRecord = -1
		in.TrimLeadingSpace = t.isPadded
		for {
			cells, err := in.Read()
			if err == io.EOF {
				return
			}
			if err != nil {
				yield(record{}, fmt.Errorf("%w; a cell with a quote needs quotes around it, and "+
					"that quote doubled", err))
				return
			}
			r := record{cells: cells}
			r.line, _ = in.FieldPos(0)
			isSkipped := len(r.filled()) == 0 || (t.skipsLine && r.line == 1)
			if !isSkipped && !yield(r, t.clean(r)) {
				return
			}
		}
	}
}

// clean checks the encoding of the cells, and removes the apostrophes that Writer has added.
func (t *Table) clean(r record) error {
	for i, cell := range r.cells {
		if !utf8.ValidString(cell) {
			return fmt.Errorf("line %d is no UTF-8, and the file does not say which encoding it has; "+
				`save it as "CSV UTF-8"`, r.line)
		}
		if text, found := strings.CutPrefix(cell, "'"); found && t.hasMark && asText(text) == cell {
			r.cells[i] = text
		}
	}
	return nil
}

const titleAdvice = "if a title stands above the names of the columns, delete it"

func (t *Table) takeHeader(r record) error {
	for i, cell := range r.filled() {
		name := strings.TrimSpace(cell)
		if name == "" {
			return fmt.Errorf("line %d has no name for column %d; %s", r.line, i+1, titleAdvice)
		}
		t.Columns = append(t.Columns, Column{Name: name})
	}
	return nil
}

// checkWidth allows further cells if they are empty, as spreadsheets save them.
func (t *Table) checkWidth(r record) error {
	if len(r.cells) >= len(t.Columns) && len(r.filled()) <= len(t.Columns) {
		return nil
	}
	return fmt.Errorf("line %d has %d cells, but the first line names %d columns; %s; a cell with "+
		"%q in it, such as a number with a decimal comma, needs quotes", r.line, len(r.cells),
		len(t.Columns), titleAdvice, t.separator)
}

// separatorLine is how a file tells Excel its separator.
var separatorLine = regexp.MustCompile(`^"?sep=([,;|\t])"?\r?\n`)

// findDialect looks at the start of the file.
func (t *Table) findDialect() error {
	raw := bufio.NewReader(t.file)
	mark, _ := raw.Peek(len("\ufeff"))
	t.hasMark = string(mark) == "\ufeff"
	start, err := io.ReadAll(io.LimitReader(textfile.NewReader(raw), 4096))
	if err != nil {
		return err
	}
	if err := checkIsText(start); err != nil {
		return err
	}
	if found := separatorLine.FindSubmatch(start); found != nil {
		t.separator = rune(found[1][0])
		t.skipsLine = true
		return nil
	}
	t.findSeparator()
	return nil
}

func checkIsText(start []byte) error {
	switch {
	case bytes.HasPrefix(start, []byte("PK\x03\x04")), bytes.HasPrefix(start, []byte("\xd0\xcf\x11")):
		return errors.New(`it is a workbook or a ZIP file; save the sheet as "CSV UTF-8"`)
	case bytes.HasPrefix(start, []byte("\x1f\x8b")):
		return errors.New("it is compressed with gzip; unpack it first")
	case bytes.Contains(start, []byte{0}):
		return errors.New("it is no SQLite database, and has zero bytes, as UTF-16 without a " +
			`byte-order mark has; save it as "CSV UTF-8"`)
	case bytes.Contains(start, []byte("\r")) && !bytes.Contains(start, []byte("\n")):
		return errors.New(`its lines end as on an old Macintosh; save it as "CSV UTF-8"`)
	}
	return nil
}

// sampleRows is how many rows decide on the separator.
const sampleRows = 50

// findSeparator takes the separator that splits the most rows into equally many cells. It need not
// split the first row, so that a title is noticed. Among equals the comma comes last, because it is
// the most common within cells.
func (t *Table) findSeparator() {
	best := *t
	best.separator = ','
	bestScore := 0
	for _, separator := range "\t;|," {
		for _, isPadded := range []bool{false, true} {
			candidate := *t
			candidate.separator = separator
			candidate.isPadded = isPadded
			if score := candidate.score(); score > bestScore {
				best = candidate
				bestScore = score
			}
			if separator == '\t' {
				break // trimming would swallow empty cells
			}
		}
	}
	*t = best
}

// score says how well the dialect fits the first rows. It is 0 if it finds only one column.
func (t *Table) score() int {
	var header []string
	rowsOfWidth := map[int]int{}
	rows := 0
	for r, err := range t.records() {
		if r.cells == nil && err != nil || rows == sampleRows {
			break
		}
		if header == nil {
			header = r.cells
		}
		rows++
		rowsOfWidth[len(r.cells)]++
	}
	if len(header) > 1 {
		isTight := slices.ContainsFunc(header[1:], func(name string) bool {
			return !strings.HasPrefix(name, " ")
		})
		if !isTight {
			return 0 // the padded dialect fits
		}
		// A separator in the header counts more than any that is only in other rows.
		return (sampleRows+rowsOfWidth[len(header)])*1000 + min(len(header), 999)
	}
	if 2*rowsOfWidth[1] > rows || t.separator == '|' {
		return 0
	}
	return rows - rowsOfWidth[1]
}
