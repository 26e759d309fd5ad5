package admin

import (
	"encoding/json"
	"testing"
	"unicode/utf8"
)

func TestContainsLooksBehindEscapes(t *testing.T) {
	for _, c := range []struct {
		key, value, text string
		want             bool
	}{
		{"k", `1 0 $ {"Name":"Smith \u0026 Sons"}`, "Smith & Sons", true},
		{"k", `{"Name":"Smith \u0026 Sons"}`, `\u0026`, true},
		{"k", `{"Name":"Smith \u0026 Sons"}`, "Smith + Sons", false},
		{"k", `"Zo\u00EB \ud83d\ude00 a\/b \"c\" C:\\new"`, `Zoë 😀 a/b "c" C:\new`, true},
		{"k", `{"Body":"{\"a\":\"x \\u003c y\"}"}`, "x < y", true},
		{"k", `\u12 \x \`, "z", false},
		{"kvtable/t/r/{Ann%20Lee#}1#", "", "Ann Lee", true},
		{"Ann%20Lee", "", "Ann Lee", false},
	} {
		q := Query{Contains: []byte(c.text)}
		if got := q.Accepts([]byte(c.key), []byte(c.value)); got != c.want {
			t.Errorf("%q in %s %s: got %t", c.text, c.key, c.value, got)
		}
	}
}

func FuzzContains(f *testing.F) {
	f.Add("<a href=\"\\u0041\">\u2028\x00")
	f.Fuzz(func(t *testing.T, text string) {
		value, _ := json.Marshal(text)
		if utf8.ValidString(text) && !(Query{Contains: []byte(text)}).Accepts(nil, value) {
			t.Fatalf("%q is not found in %s", text, value)
		}
	})
}
