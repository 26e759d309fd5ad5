//go:build heavy

package data

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/table/keypart"
)

func TestDamageIsFound(t *testing.T) {
	const id, rounded = "1234567890123456789", "1234567890123456800"
	for _, c := range []struct{ old, next, want string }{
		{id, rounded, id + " becomes " + rounded},
		{"-" + id, "-1.2345678901234568e+18", "becomes -1.23"},
		{"9007199254740993", "9007199254740992", "becomes"},
		{"[7," + id + "]", "[" + rounded + ",8,7]", "becomes"},
		{"[" + id + "," + rounded + "]", "[" + rounded + "," + rounded + "]", "becomes"},
		{"0.12345678901234567891", "0.12345678901234568", "becomes"},
		{`{"a":1,"b":{"c":"x"},"d":[true]}`, `{"a":null,"b":{"c":null},"d":[null]}`,
			"fields: a, b.c, d[0]."},
		{id, id, ""},
		{id, "1234567890123450000", ""},
		{"[" + id + "," + rounded + "]", "[" + rounded + "]", ""},
		{`"` + id + `"`, `"` + rounded + `"`, ""},
		{"100000000000000000000", "1e+20", ""},
		{"9.90", "9.9", ""},
		{"0.1", "0.10000000000000001", ""},
		{"0", "1e-999999999", ""},
		{`{"a":null,"b":[1]}`, `{"a":null,"b":null,"c":null}`, ""},
	} {
		got := strings.Join(describeDamage([]byte(c.old), []byte(c.next)), " ")
		if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("from %s to %s: got %q, want %q", c.old, c.next, got, c.want)
		}
	}
}

func TestLostFields(t *testing.T) {
	var before any
	_ = json.Unmarshal([]byte(`{"a":{"b":1},"c":[{"d":1,"e":1},{"d":1}]}`), &before)
	for text, want := range map[string]string{
		`{"a":null,"c":[],"new":1}`:              "[]",
		`{"a":{},"c":[{"d":1},{"d":1}]}`:         "[a.b c[0].e]",
		`{"a":{"b":2},"c":[{"d":1},{"d":1},{}]}`: "[c[2].d]",
		`{}`:                                     "[a c]",
	} {
		var after any
		_ = json.Unmarshal([]byte(text), &after)
		if got := fmt.Sprint(lostFields("", before, after)); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// What kvctl prints of an ID must lead back to it.
func FuzzWordFor(f *testing.F) {
	for i, text := range []string{"", "a", "7", "-x", `"a"`, "int:7", "2027-01-31", "\xff", "NaN"} {
		f.Add(text, int64(i-4), float64(i-4)*1e20)
	}
	f.Fuzz(func(t *testing.T, text string, number int64, fraction float64) {
		for _, v := range []any{text, number, fraction, time.Unix(0, number), number > 0} {
			part := string(keypart.Append(nil, v))
			loose, exact := wordFor(part, false), wordFor(part, true)
			if !slices.Contains(partsFor(loose), part) || loose[0] == '-' ||
				!slices.Contains(partsFor(exact), part) ||
				slices.ContainsFunc(partsFor(exact),
					func(p string) bool { return keypart.TypeOf(p) != keypart.TypeOf(part) }) {
				t.Errorf("%#v is printed as %q and %q", v, loose, exact)
			}
		}
	})
}
