package source

import (
	"encoding/json"
	"errors"
	"fmt"
)

// FirstLine begins an export, and promises its LastLine.
const FirstLine = `{"export":"begin"}` + "\n"

// LastLine ends an export with that many entries.
func LastLine(entries int) string {
	return fmt.Sprintf(`{"export":"end","entries":%d}`+"\n", entries)
}

// ErrBrokenOff means that a file has the first line of an export, but not the last.
var ErrBrokenOff = errors.New("the export is not complete: its last line is missing, so it has " +
	"broken off. Export again. To import a part on purpose, remove the first line")

// frames counts the first and last lines of the exports in a file. Their order does not matter,
// because people join files and sort them.
type frames struct{ begun, ended, promised, entries int }

// note reports whether a line is the first or the last of an export.
func (f *frames) note(text []byte) bool {
	var l struct {
		line
		Export  string
		Entries json.Number // some tools write 3.0 or "3"
	}
	switch {
	case json.Unmarshal(text, &l) != nil || l.Key != nil || l.KeyBase64 != nil:
		return false
	case l.Export == "begin":
		f.begun++
	case l.Export == "end":
		entries, _ := l.Entries.Float64()
		f.ended = f.ended + 1
		f.promised = f.promised + int(entries)
	default:
		return false
	}
	return true
}

func (f *frames) open() bool { return f.begun > f.ended }

// check judges the whole file. Lines that are missing within it may have been removed on purpose.
func (f *frames) check(to Sink) error {
	if f.open() {
		return ErrBrokenOff
	}
	if f.begun > 0 && f.entries < f.promised {
		to.Lacks(fmt.Sprintf("entries that the export had, and the file lacks: %d",
			f.promised-f.entries))
	}
	return nil
}
