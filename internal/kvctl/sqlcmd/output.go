package sqlcmd

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hessonite/kv/internal/kvctl/sheet"
	"github.com/hessonite/kv/internal/kvctl/source"
	"github.com/hessonite/kv/internal/kvctl/sqlengine"
)

// output writes the rows of a result, with a bounded amount of memory.
type output interface {
	write(row []any) error
	close() error
}

// uniqueNames returns the names of the columns for formats in which they must not repeat.
func uniqueNames(columns []sqlengine.ResultColumn) (names []string) {
	taken := sqlengine.Names{}
	for _, c := range columns {
		names = append(names, taken.Unique(c.Name))
	}
	return names
}

// textOutput aligns the columns for people. It takes their widths from the first rows, and cuts no
// value.
type textOutput struct {
	out     *bufio.Writer
	columns []sqlengine.ResultColumn
	widths  []int
	held    [][]string
	room    int // for further held rows, in bytes
}

const (
	heldBytes = 256 << 10
	// maxWidth keeps one long value from spreading all rows.
	maxWidth = 60
)

func newTextOutput(w io.Writer, columns []sqlengine.ResultColumn) *textOutput {
	o := &textOutput{out: bufio.NewWriter(w), columns: columns, widths: make([]int, len(columns)),
		room: heldBytes}
	var header []string
	for _, c := range columns {
		header = append(header, sqlengine.Show(c.Name, ""))
	}
	o.hold(header)
	return o
}

func (o *textOutput) write(row []any) error {
	cells := make([]string, len(row))
	for i, value := range row {
		cells[i] = sqlengine.Show(value, o.columns[i].Kind)
	}
	o.hold(cells)
	if o.room > 0 {
		return nil
	}
	return o.release()
}

func (o *textOutput) hold(cells []string) {
	o.held = append(o.held, cells)
	if o.room <= 0 {
		return
	}
	for i, cell := range cells {
		o.widths[i] = max(o.widths[i], min(utf8.RuneCountInString(cell), maxWidth))
		o.room -= len(cell) + 1
	}
}

// release writes the held rows. A bufio.Writer repeats its first error.
func (o *textOutput) release() (err error) {
	for _, cells := range o.held {
		last := len(cells) - 1
		for i, cell := range cells[:last] {
			padding := max(o.widths[i]-utf8.RuneCountInString(cell), 0) + 2
			_, _ = o.out.WriteString(cell + strings.Repeat(" ", padding))
		}
		_, err = o.out.WriteString(cells[last] + "\n")
	}
	o.held = o.held[:0]
	return err
}

func (o *textOutput) close() error {
	_ = o.release() // Flush has the error
	return o.out.Flush()
}

// jsonOutput writes an object on each line.
type jsonOutput struct {
	out     *bufio.Writer
	columns []sqlengine.ResultColumn
	names   [][]byte // in JSON
}

func newJSONOutput(w io.Writer, columns []sqlengine.ResultColumn) *jsonOutput {
	o := &jsonOutput{out: bufio.NewWriter(w), columns: columns}
	for _, name := range uniqueNames(columns) {
		o.names = append(o.names, source.JSON(name))
	}
	return o
}

func (o *jsonOutput) write(row []any) error {
	line := append(o.out.AvailableBuffer(), '{')
	for i, value := range row {
		if i > 0 {
			line = append(line, ',')
		}
		typed := sqlengine.Typed(value, o.columns[i].Kind)
		line = append(append(line, o.names[i]...), ':')
		line = append(line, source.JSON(typed)...)
	}
	_, err := o.out.Write(append(line, "}\n"...))
	return err
}

func (o *jsonOutput) close() error { return o.out.Flush() }

// csvOutput has the values of jsonOutput: times as in RFC 3339, and bytes in base64.
type csvOutput struct {
	out     *sheet.Writer
	columns []sqlengine.ResultColumn
	names   []string
}

func newCSVOutput(w io.Writer, columns []sqlengine.ResultColumn, isExact bool) *csvOutput {
	o := &csvOutput{out: sheet.NewWriter(w, ','), columns: columns, names: uniqueNames(columns)}
	o.out.Exact = isExact
	o.out.WriteHeader(o.names)
	return o
}

func (o *csvOutput) write(row []any) error {
	cells := make([]sheet.Cell, len(row))
	for i, value := range row {
		switch v := sqlengine.Typed(value, o.columns[i].Kind).(type) {
		case []byte:
			cells[i] = sheet.Text(o.names[i], base64.StdEncoding.EncodeToString(v))
		case time.Time:
			cells[i] = sheet.Text(o.names[i], v.Format(time.RFC3339Nano))
		case json.RawMessage:
			cells[i] = sheet.Text(o.names[i], string(v))
		default:
			cells[i] = sheet.Scalar(o.names[i], v)
		}
	}
	return o.out.Write(cells)
}

func (o *csvOutput) close() error { return o.out.Close() }
