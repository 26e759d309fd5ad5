package console

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
)

// Columns is the width for which kvctl wraps its text.
const Columns = 80

// PrintParagraphs wraps all paragraphs but the indented ones, which are tables and commands.
func PrintParagraphs(w io.Writer, paragraphs []string) {
	for _, p := range paragraphs {
		if strings.HasPrefix(p, " ") {
			fmt.Fprintln(w, Escape(p))
		} else {
			fmt.Fprint(w, Wrap(p, ""))
		}
	}
}

// Escape escapes the characters that a terminal would obey or hide.
func Escape(s string) string {
	var b strings.Builder
	for _, r := range s {
		if unicode.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}

// Wrap returns a paragraph as plain lines that fit a terminal. A command in backquotes stays on one
// line, so that it can be copied.
func Wrap(s, indent string) string {
	var b strings.Builder
	line := indent
	for words := strings.Fields(s); len(words) > 0; {
		n := wordsOnOneLine(words)
		word := Escape(strings.Join(words[:n], " "))
		words = words[n:]
		switch {
		case line == indent:
			line += word
		case utf8.RuneCountInString(line+word) < Columns:
			line += " " + word
		default:
			b.WriteString(line + "\n")
			line = indent + word
		}
	}
	return b.String() + line + "\n"
}

// wordsOnOneLine returns how many of the first words belong on one line.
func wordsOnOneLine(words []string) int {
	if words[0] == "`kvctl" {
		for i, word := range words[1:] {
			if strings.Contains(word, "`") {
				return i + 2
			}
		}
	}
	return 1
}

// FormatTable returns the text of each row, and leaves out columns that have only their heading.
// It cuts no name: a cell that does not fit goes to the next line.
func FormatTable(rows [][]string) []string {
	widths, filled := make([]int, len(rows[0])), make([]bool, len(rows[0]))
	for r, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(Escape(cell)))
			filled[i] = filled[i] || (r > 0 && cell != "")
		}
	}
	lines := make([]string, len(rows))
	for r, row := range rows {
		line := ""
		for i, cell := range row {
			if !filled[i] {
				continue
			}
			if line != "" && utf8.RuneCountInString(line)+2+widths[i] > Columns {
				lines[r] += strings.TrimRight(line, " ") + "\n"
				line = "  "
			}
			line += fmt.Sprintf("  %-*s", widths[i], cmp.Or(Escape(cell), "-"))
		}
		lines[r] += strings.TrimRight(line, " ") + "\n"
	}
	return lines
}

// FormatSize returns a number of bytes as people read it, such as "1.5 MiB".
func FormatSize(bytes int64) string { return humanize.IBytes(uint64(max(bytes, 0))) }

// FormatNumber returns a number as the cell of a table. A negative one is not known, and gives "".
func FormatNumber(n int64) string {
	if n < 0 {
		return ""
	}
	return strconv.FormatInt(n, 10)
}
