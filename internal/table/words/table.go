package words

import (
	_ "embed"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
)

// tableText explains its format in its first lines.
//
//go:embed table.txt
var tableText string

// table is all that the rules know about characters.
type table struct {
	classes      []class       // ordered by first
	compositions []composition // ordered by base, and then by next
}

// loadTable parses tableText at the first call. So only a program that meets a text beyond ASCII
// pays for that.
var loadTable = sync.OnceValue(parseTable)

// parseTable panics if a line is malformed, because the text is a part of the program.
func parseTable() *table {
	t := &table{classes: make([]class, 0, strings.Count(tableText, "\n"))}
	for line := range strings.Lines(tableText) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		if err := t.addLine(strings.TrimSpace(line)); err != nil {
			panic(fmt.Sprintf("words: the line %q of table.txt: %v", line, err))
		}
	}
	return t
}

// addLine appends the class or the composition that a line describes.
func (t *table) addLine(line string) error {
	fields := strings.SplitN(line, " ", 4)
	if len(fields) != 4 {
		return errors.New("too few fields")
	}
	if fields[1] == "+" {
		var c composition
		if _, err := fmt.Sscanf(line, "%X + %X %X", &c.base, &c.next, &c.both); err != nil {
			return err
		}
		t.compositions = append(t.compositions, c)
		return nil
	}
	// There are thousands of classes, and Sscanf would take several times as long for them.
	first, err := strconv.ParseInt(fields[0], 16, 32)
	if err != nil {
		return err
	}
	kind, ok := kindNames[fields[1]]
	if !ok {
		return errors.New("unknown kind")
	}
	order, err := strconv.ParseUint(fields[2], 10, 8)
	if err != nil {
		return err
	}
	text, err := strconv.Unquote(fields[3])
	if err != nil {
		return err
	}
	t.classes = append(t.classes, class{rune(first), kind, uint8(order), text})
	return nil
}

var kindNames = map[string]kind{
	"letter": letter, "bare": bare, "mark": mark,
	"separator": separator, "invisible": invisible, "replaced": replaced,
}
