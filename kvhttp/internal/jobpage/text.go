package jobpage

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// maxText is how many bytes of a value or an error a row shows.
const maxText = 160

// beginning shortens a value.
func beginning(text string) string { return head(text, maxText) }

// shortened shortens an error. It keeps the end, which often names the cause.
func shortened(text string) string {
	if len(text) <= maxText {
		return text
	}
	return head(text, maxText/2) + strings.TrimPrefix(tail(text, maxText/2), "…")
}

func head(text string, size int) string {
	if len(text) <= size {
		return text
	}
	return strings.ToValidUTF8(text[:size], "") + "…"
}

func tail(text string, size int) string {
	if len(text) <= size {
		return text
	}
	return "…" + strings.ToValidUTF8(text[len(text)-size:], "")
}

// excerpt is the text around a hit.
type excerpt struct{ Field, Before, Hit, After string }

func excerptOf(h rawqueue.Hit) *excerpt {
	return &excerpt{h.Field, tail(h.Text[:h.From], maxText/4), shortened(h.Text[h.From:h.To]),
		head(h.Text[h.To:], maxText/4)}
}

// visible writes control characters as escapes of JSON, among them those that would turn the text
// around. The marks that only give a direction to the punctuation beside them stay.
func visible(text string) string {
	const harmless = "\n\t\u200e\u200f\u061c"
	var b strings.Builder
	for _, r := range strings.ReplaceAll(text, "\r\n", "\n") {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control) && !strings.ContainsRune(harmless, r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func isBlank(text string) bool { return strings.TrimSpace(text) == "" }

// number is a count, or a lower bound of one.
type number struct {
	N       int
	AtLeast bool
}

func (n number) String() string {
	if n.AtLeast {
		return words.Number(int64(n.N)) + "+"
	}
	return words.Number(int64(n.N))
}

// capped is for a count that stops at rawqueue.MaxCount.
func capped(n int) number { return number{n, n >= rawqueue.MaxCount} }

func relative(t, now time.Time) string {
	if t.After(now) {
		return "in " + words.Duration(t.Sub(now).Round(time.Second).Seconds())
	}
	return words.Age(now, t) + " ago"
}

// period words a KeepDone, which is usually a round time.
func period(d time.Duration) string {
	text, _, _ := strings.Cut(words.Duration(d.Seconds()), " 0 ")
	return text
}
