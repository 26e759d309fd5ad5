package jsonescape

import (
	"encoding/json"
	"testing"
	"unicode/utf8"
)

func TestReadable(t *testing.T) {
	const stored = `"\u003ca href=\"?a\u0026b\"\u003e\n\\u003c \u202e \ud83d\ude00 \ud83d \x"`
	const want = `"<a href=\"?a&b\">\n\\u003c \u202e 😀 \ud83d \x"`
	if got := Readable([]byte(stored)); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzEscapes(f *testing.F) {
	f.Add("<a href=\"\\u0041\">\u2028\x00\\")
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = Undo([]byte(text)), Readable([]byte(text))
		if !utf8.ValidString(text) {
			return
		}
		stored, _ := json.Marshal(text)
		if got := Undo(stored); string(got) != `"`+text+`"` {
			t.Errorf("got %q of %s", got, stored)
		}
		var back string
		if err := json.Unmarshal(Readable(stored), &back); err != nil || back != text {
			t.Errorf("got %q and %v of %s", back, err, stored)
		}
	})
}
