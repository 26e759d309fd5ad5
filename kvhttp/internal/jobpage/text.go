package jobpage

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/hessonite/kv/internal/admin"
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
type number = words.Bound

// capped is for a count that stops at rawqueue.MaxCount.
func capped(n int) number { return words.UpTo(n, rawqueue.MaxCount) }

// ofWaiting is for a part of the waiting jobs. Their count may have stopped before that part's end.
func ofWaiting(q admin.QueueReport, n int) number {
	return number{N: n, AtLeast: capped(q.Due + q.Scheduled).AtLeast}
}

func relative(t, now time.Time) string {
	if t.After(now) {
		return "in " + words.Duration(t.Sub(now).Round(time.Second).Seconds())
	}
	return words.Age(now, t) + " ago"
}

// period words a time that a program has chosen, without rounding it: "24 h", "1 h 30 min".
func period(d time.Duration) string {
	const day = 24 * time.Hour
	if d < 0 {
		return "-" + period(-max(d, -math.MaxInt64))
	}
	var parts []string
	for _, unit := range []struct {
		size, from time.Duration
		name       string
	}{{day, 2 * day, "d"}, {time.Hour, time.Hour, "h"}, {time.Minute, time.Minute, "min"}} {
		if d >= unit.from {
			parts = append(parts, fmt.Sprintf("%d %s", d/unit.size, unit.name))
			d %= unit.size
		}
	}
	if d > 0 || parts == nil {
		parts = append(parts, strconv.FormatFloat(d.Seconds(), 'f', -1, 64)+" s")
	}
	return strings.Join(parts, " ")
}
