package rawqueue

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/hessonite/kv/internal/jsonvalue/jsonescape"
)

// A search finds a text as people type it, or copy it from the page. So it ignores case, the way in
// which an accent is encoded, the amount of white space, and the escapes of JSON. An ellipsis
// stands for any text, because the page shortens with it.
//
// A match is exact if the text is the job's ID, the name of its lane or its schedule, or its key of
// Unique or Coalesce. So it is if it stands by itself in the value or in one of the errors.
// ann@example.com is only a part of joann@example.com.

// search has the ways to read a text. Each is a list of pieces, with an ellipsis between them.
type search [][]string

func newSearch(text string) (s search) {
	add := func(pieces ...string) {
		known := func(other []string) bool { return slices.Equal(other, pieces) }
		if strings.Join(pieces, "") != "" && !slices.ContainsFunc(s, known) {
			s = append(s, pieces)
		}
	}
	for _, reading := range []string{text, string(jsonescape.Undo([]byte(text)))} {
		reading = norm.NFC.String(reading)
		add(fold(reading, nil))
		pieces := strings.Split(reading, "…")
		for i, piece := range pieces {
			pieces[i] = fold(piece, nil)
		}
		add(pieces...)
	}
	return s
}

// Hit is where a job has a text.
type Hit struct {
	Match    Match
	Field    string // "ID", "lane", "schedule", "key", "value" or "error"
	Text     string // all of that field
	From, To int    // bytes of Text
}

// in returns the best hit in a job. Its From and To count bytes of the folded text.
func (s search) in(j Job) (best Hit) {
	for _, id := range []string{j.ID(), ShortID(j.ID())} {
		if len(s) > 0 && len(s[0]) == 1 && strings.EqualFold(s[0][0], id) {
			return Hit{ExactMatch, "ID", id, 0, len(id)}
		}
	}
	s.inName(&best, "lane", j.Lane().Text())
	if j.Schedule != "" {
		s.inSchedule(&best, j.Schedule)
	}
	if len(j.Unique)+len(j.Coalesce) > 0 {
		s.inName(&best, "key", j.UniqueKey())
		s.inName(&best, "key", j.CoalesceKey())
	}
	s.inText(&best, "value", string(jsonescape.Undo(j.Data)), false)
	for _, setback := range slices.Backward(j.Setbacks()) {
		s.inText(&best, "error", setback.Error, false)
	}
	return best
}

// inSeries is in for a periodic job.
func (s search) inSeries(p Series) (best Hit) {
	s.inName(&best, "lane", p.Name.Lane().Text())
	s.inSchedule(&best, p.Name)
	s.inText(&best, "schedule", p.Given().String(), false)
	s.inText(&best, "value", string(jsonescape.Undo(p.Value)), false)
	return best
}

// inSchedule also finds the name of a schedule followed by its lane, as the page shows them.
func (s search) inSchedule(best *Hit, name SeriesName) {
	s.inName(best, "schedule", name.Text())
	if name.Lane() != "" {
		s.inName(best, "schedule", name.Text()+" "+name.Lane().Text())
	}
}

// inName is inText for a name, of which only the whole is exact.
func (s search) inName(best *Hit, field, name string) { s.inText(best, field, name, true) }

// inText replaces best if a field has a better hit.
func (s search) inText(best *Hit, field, text string, isName bool) {
	if best.Match == ExactMatch || text == "" {
		return
	}
	text = norm.NFC.String(text)
	folded := fold(text, nil)
	for _, pieces := range s {
		m, from, to := locatePieces(folded, pieces)
		if isName && to-from < len(folded) {
			m = min(m, PartialMatch)
		}
		if m > best.Match {
			*best = Hit{m, field, text, from, to}
		}
	}
}

// located turns the offsets in the folded text into those in Text.
func (h Hit) located() Hit {
	if h.Match == NoMatch {
		return h
	}
	var origins []int
	fold(h.Text, &origins)
	last := origins[h.To-1]
	_, size := utf8.DecodeRuneInString(h.Text[last:])
	h.From, h.To = origins[h.From], last+size
	return h
}

// maxPlaces bounds the work on a text that repeats itself.
const maxPlaces = 1000

// locatePieces returns the first exact match in a folded text, or else the first partial one.
func locatePieces(text string, pieces []string) (m Match, from, to int) {
	if len(pieces) > 1 {
		from = len(text)
		for _, piece := range pieces {
			i := strings.Index(text[to:], piece)
			if i < 0 {
				return NoMatch, 0, 0
			} else if piece != "" {
				from, to = min(from, to+i), to+i+len(piece)
			}
		}
		return PartialMatch, from, to
	}
	leading := joiners
	if strings.Contains(pieces[0], "@") {
		leading = addressJoiners
	}
	for at, places := 0, 0; places < maxPlaces; places++ {
		i := strings.Index(text[at:], pieces[0])
		if i < 0 {
			break
		}
		begin, end := at+i, at+i+len(pieces[0])
		if isBreak(text, begin, leading) && isBreak(text, end, joiners) {
			return ExactMatch, begin, end
		} else if m == NoMatch {
			m = PartialMatch
			from, to = begin, end
		}
		at = begin + 1
	}
	return m, from, to
}

// joiners are part of a word if they stand between its letters, as in an address or a number.
const joiners = ".-_+@'"

// addressJoiners also has what else may stand before the @ of an address. It leaves out the
// characters that more often begin a field or a part of a path.
const addressJoiners = joiners + "&!#$%*^`|~"

// isBreak reports whether an offset is not within a word.
func isBreak(text string, at int, joiners string) bool {
	before, _ := utf8.DecodeLastRuneInString(strings.TrimRight(text[max(0, at-8):at], joiners))
	after, _ := utf8.DecodeRuneInString(strings.TrimLeft(text[at:min(len(text), at+8)], joiners))
	inWord := func(r rune) bool { return unicode.In(r, unicode.L, unicode.N, unicode.M) }
	return !inWord(before) || !inWord(after)
}

// fold returns what a search compares of a text. It has white space only as one blank, and not at
// its ends or beside the punctuation of JSON. origins, unless it is nil, gets the offset in the text
// for each byte of the result.
func fold(text string, origins *[]int) string {
	out := make([]byte, 0, len(text))
	blank := false
	for i, r := range text {
		switch {
		case unicode.IsSpace(r):
			blank = true
			continue
		case r >= utf8.RuneSelf && unicode.Is(unicode.Bidi_Control, r):
			continue
		case blank && len(out) > 0 && !isTight(r) && !isTight(rune(out[len(out)-1])):
			out = append(out, ' ')
		}
		blank = false
		if r >= utf8.RuneSelf { // a capital may have several small letters, as Σ has σ and ς
			r = unicode.ToUpper(r)
		}
		out = utf8.AppendRune(out, unicode.ToLower(r))
		for origins != nil && len(*origins) < len(out) {
			*origins = append(*origins, i)
		}
	}
	return string(out)
}

func isTight(r rune) bool { return strings.ContainsRune(`{}[]:,"`, r) }
