package wordsplit

import (
	_ "embed"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// tableText is the output of the program in gen. Its first lines explain its format.
//
//go:embed table.txt
var tableText string

// theTable is parsed when a text needs it, so that other programs do not pay for it as they start.
var theTable = sync.OnceValue(parseTable)

type table struct {
	firsts     []rune  // where each range of characters begins; it ends where the next does
	classes    []class // of each range
	composites map[[2]rune]rune
}

type kind uint8

const (
	letter kind = iota
	mark
	separator
	invisible
	replaced
)

// class says what becomes of a character.
type class struct {
	kind        kind
	order       uint8  // of a mark: its canonical combining class
	dropsMarks  bool   // of a letter
	script      string // likewise
	replacement []rune // none of which is replaced again
}

func (t *table) classOf(r rune) *class {
	i, begins := slices.BinarySearch(t.firsts, r)
	if !begins {
		i--
	}
	return &t.classes[i]
}

func parseTable() *table {
	t := &table{composites: map[[2]rune]rune{}}
	for line := range strings.Lines(tableText) {
		if line[0] == '#' {
			continue
		}
		fields := strings.Fields(line)
		r, what, args := parseRune(fields[0]), fields[1], fields[2:]
		if what == "from" {
			t.composites[[2]rune{parseRune(args[0]), parseRune(args[1])}] = r
			continue
		}
		t.firsts = append(t.firsts, r)
		t.classes = append(t.classes, parseClass(what, args))
	}
	return t
}

func parseClass(what string, args []string) (c class) {
	switch what {
	case "letter", "bare":
		c.script, c.dropsMarks = args[0], what == "bare"
	case "mark":
		c.kind, c.order = mark, uint8(parseRune(args[0]))
	case "separator":
		c.kind = separator
	case "invisible":
		c.kind = invisible
	case "=":
		c.kind = replaced
		for _, arg := range args {
			c.replacement = append(c.replacement, parseRune(arg))
		}
	}
	return c
}

func parseRune(hex string) rune {
	r, _ := strconv.ParseInt(hex, 16, 32) // a test holds every byte of the table
	return rune(r)
}
