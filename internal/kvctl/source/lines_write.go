package source

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/hessonite/kv/internal/admin"
)

// lastTime is the last millisecond that RFC 3339 has digits for.
const lastTime = 253402300799999

// FormatTime returns an expiry as lines have it.
func FormatTime(millis int64) string {
	return time.UnixMilli(min(millis, lastTime)).UTC().Format("2006-01-02T15:04:05.000Z")
}

// WriteLine writes an entry as one line, in which no character steers a terminal.
func WriteLine(w io.Writer, e admin.Entry, withValue bool) error {
	l := line{Indexes: e.Indexes, Version: e.Version, Deleted: e.Deleted, Expired: e.Expired}
	l.Key, l.KeyBase64 = textOrBytes(e.Key)
	if withValue && !e.Deleted {
		l.Value, l.ValueBase64 = textOrBytes(e.Value)
	}
	if e.Expires != 0 {
		l.Expires = FormatTime(e.Expires)
	}
	_, err := w.Write(append(JSON(l), '\n'))
	return err
}

// JSON encodes a value that has no channels or functions. It escapes only what JSON demands, and
// what would steer a terminal, so that a search finds ordinary text.
func JSON(v any) []byte {
	var b bytes.Buffer
	out := json.NewEncoder(&b)
	out.SetEscapeHTML(false)
	_ = out.Encode(v)
	var done []byte
	rest := bytes.TrimSpace(b.Bytes())
	for {
		i := bytes.IndexFunc(rest, Steers)
		if i < 0 {
			return append(done, rest...)
		}
		r, size := utf8.DecodeRune(rest[i:])
		done = append(done, rest[:i]...)
		done = fmt.Appendf(done, `\u%04x`, r)
		rest = rest[i+size:]
	}
}

// Steers reports whether a terminal or an editor obeys a character, in place of showing it. All of
// them are below U+10000.
func Steers(r rune) bool {
	return unicode.IsControl(r) || (r > unicode.MaxLatin1 &&
		(r == '\ufeff' || unicode.In(r, unicode.Zl, unicode.Zp, unicode.Bidi_Control)))
}

// IsText reports whether a terminal shows the bytes as they are, in lines.
func IsText(b []byte) bool {
	return utf8.Valid(b) && !bytes.ContainsFunc(b, func(r rune) bool {
		return !unicode.IsPrint(r) && r != '\n' && r != '\t'
	})
}

// textOrBytes takes all UTF-8 as text, unless its escapes would more than double it. That keeps a
// line within maxLine.
func textOrBytes(b []byte) (*string, []byte) {
	if !utf8.Valid(b) {
		return nil, b
	}
	text := string(b)
	added := 0
	for _, r := range text {
		switch {
		case r == '"' || r == '\\' || r == '\n' || r == '\r' || r == '\t':
			added++
		case Steers(r):
			added += len(`\u0000`) - utf8.RuneLen(r)
		}
	}
	if added > len(b)+16 {
		return nil, b
	}
	return &text, nil
}
