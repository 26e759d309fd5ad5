package jsonvalue

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestAddedFlaw(t *testing.T) {
	for _, c := range []struct{ text, earlier, want string }{
		{`{"a":"a","b":{"a":["a","a"]},"c":[{"a":1},{"a":"\ud83d\ude00\ufffd"}]}`, ``, ``},
		{"{\"city\":[\"K\xf6ln\"]}", ``, `a string at "/city/0"`},
		{"{\"\xff\":1}", `{}`, `not UTF-8`},
		{`{"a":"ok \ud83d"}`, `{"a":"ok \ufffd"}`, `half of a \u pair`},
		{`{"b":{"a":{"x":1},"\u0061":2}}`, `{"a":1}`, `the name "/b/a" twice`},
		{`{"moved":"\u003c\ud83d","copy":"<\ud83d"}`, `{"a":"<\ud83d"}`, ``},
		{`[{"a":1,"a":2},"\ud83d"]`, `{"a":1,"a":1}`, `a string at "/1"`},
	} {
		err := AddedFlaw([]byte(c.text), []byte(c.earlier))
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%q after %q: got %v, want %q", c.text, c.earlier, err, c.want)
		}
	}
}

// Writes refuse just what exports pass over, and never what was there.
func FuzzFlaws(f *testing.F) {
	f.Add([]byte(`{"a":{"a":"\ud83d"},"b":[{"":1,"":2}]}`))
	f.Add([]byte("[\"\xf6\",{\"a\":\"a\"}"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := AddedFlaw(data, data); err != nil {
			t.Errorf("%q adds to itself: %v", data, err)
		}
		if err := AddedFlaw(data); json.Valid(data) && (err == nil) != IsSound(data) {
			t.Errorf("%q: got %v", data, err)
		}
	})
}
