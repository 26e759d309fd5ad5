//go:build heavy

package kvtable

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/table/format"
)

type (
	narrowPart struct {
		A string `json:",omitempty"`
	}
	// narrow is the record of a program that does not know the fields X and Y.
	narrow struct {
		In     narrowPart            `json:",omitzero"`
		Ptr    *narrowPart           `json:",omitempty"`
		Map    map[string]narrowPart `json:",omitempty"`
		List   []narrowPart          `json:",omitempty"`
		Pair   [2]int                `json:",omitzero"`
		Any    any                   `json:",omitempty"`
		Raw    json.RawMessage       `json:",omitempty"`
		At     time.Time             `json:",omitzero"`
		Legacy legacyPart            `json:",omitzero"`
		Strict string                `json:",omitempty,case:strict"`
	}
	// legacyPart decodes itself, and also accepts an earlier name of its field.
	legacyPart struct{ Name string }
)

func (l *legacyPart) UnmarshalJSON(data []byte) error {
	var v struct{ Name, Title string }
	err := json.Unmarshal(data, &v)
	if l.Name = v.Name; v.Title != "" {
		l.Name = v.Title
	}
	return err
}

var narrowTable = New("t", func(narrow) Key { return K(1) })

func TestUnknownFieldsAreKeptAtAnyDepth(t *testing.T) {
	const refused = ""
	for _, c := range []struct{ name, old, next, want string }{
		{"top", `{"X":false,"In":{"A":"a"}}`, `{}`, `{"X":false}`},
		{"struct", `{"In":{"A":"a","X":{"Y":1}}}`, `{"In":{"A":"b"}}`,
			`{"In":{"A":"b","X":{"Y":1}}}`},
		{"struct emptied", `{"In":{"A":"a","X":1}}`, `{}`, `{"In":{"X":1}}`},
		{"struct filled", `{"In":{"X":1}}`, `{"In":{"A":"b"}}`, `{"In":{"A":"b","X":1}}`},
		{"pointer", `{"Ptr":{"X":0}}`, `{"Ptr":{"A":"b"}}`, `{"Ptr":{"A":"b","X":0}}`},
		{"pointer cleared", `{"Ptr":{"X":1}}`, `{}`, refused},
		{"pointer cleared of zeros", `{"Ptr":{"X":"","Y":"0001-01-01T00:00:00Z"}}`, `{}`, `{}`},
		{"map", `{"Map":{"k":{"X":1},"l":{}}}`, `{"Map":{"K":{},"k":{"A":"b"}}}`,
			`{"Map":{"K":{},"k":{"A":"b","X":1}}}`},
		{"entry removed", `{"Map":{"k":{"X":1},"l":{}}}`, `{"Map":{"l":{}}}`, refused},
		{"list reordered", `{"List":[{"A":"a","X":1},{"A":"b","X":2},{"A":"c","X":0}]}`,
			`{"List":[{},{"A":"b"},{"A":"a"}]}`, `{"List":[{},{"A":"b","X":2},{"A":"a","X":1}]}`},
		{"equal elements", `{"List":[{"X":1},{"X":2}]}`, `{"List":[{},{}]}`,
			`{"List":[{"X":1},{"X":2}]}`},
		{"one of equal elements removed", `{"List":[{"X":1},{}]}`, `{"List":[{}]}`, refused},
		{"element changed", `{"List":[{"A":"a","X":1}]}`, `{"List":[{"A":"b"}]}`, refused},
		{"list removed", `{"List":[{"X":1}]}`, `{}`, refused},
		{"array too short", `{"Pair":[1,2,3]}`, `{"Pair":[1,2]}`, refused},
		{"other type", `{"In":5}`, `{}`, refused},
		{"other case", `{"in":{"a":"a","X":1}}`, `{"In":{"A":"b"}}`, `{"In":{"A":"b","X":1}}`},
		{"other case, empty", `{"In":{"a":""}}`, `{"In":{"A":"b"}}`, `{"In":{"A":"b"}}`},
		{"both cases", `{"In":{"A":"a","a":"b"}}`, `{"In":{"A":"b"}}`, refused},
		{"strict case", `{"strict":"a"}`, `{"Strict":"b"}`, refused},
		{"newly omitted", `{"At":"0001-01-01T00:00:00Z"}`, `{"At":"2020-01-01T00:00:00Z"}`,
			`{"At":"2020-01-01T00:00:00Z"}`},
		{"raw", ` { "Raw" : {"b": 1, "a": 2}, "X" : 1 } `, `{"Raw":{"z":1,"a":2}}`,
			`{"Raw":{"z":1,"a":2},"X":1}`},
		{"large integer", `{"Any":{"n":1234567890123456789}}`,
			`{"Any":{"m":1,"n":1234567890123456800}}`, `{"Any":{"m":1,"n":1234567890123456789}}`},
		{"large integer removed", `{"Any":{"n":1234567890123456789}}`, `{"Any":{}}`, `{"Any":{}}`},
		{"large integer moved", `{"Any":{"n":1234567890123456789}}`,
			`{"Any":{"m":1234567890123456800}}`, refused},
		{"own decoder", `{"Legacy":{"Name":"a","X":1}}`, `{"Legacy":{"Name":"b"}}`,
			`{"Legacy":{"Name":"b","X":1}}`},
		{"earlier name", `{"Legacy":{"Title":"a"}}`, `{"Legacy":{"Name":"b"}}`, refused},
	} {
		got, err := narrowTable.core.KeepUnknown(&format.Record{Data: []byte(c.old)}, []byte(c.next))
		if string(got) != c.want || errors.Is(err, ErrSchema) != (c.want == refused) {
			t.Errorf("%s: got %s, %v, want %q", c.name, got, err, c.want)
		}
	}
}

// Whatever the old record holds, the program reads back what it has put.
func FuzzKeepUnknown(f *testing.F) {
	f.Add(`{"In":{"X":1},"List":[{"A":"a","X":[1]}],"Any":[1e3]}`, `{"List":[{},{"A":"a"}]}`)
	f.Add(`{"Map":{"k":{"X":1},"k":null},"ptr":{}}`, `{"Map":{"k":{}},"Any":{"":[]}}`)
	f.Fuzz(func(t *testing.T, old, next string) {
		v, _ := narrowTable.core.DecodeData([]byte(next))
		d, err := narrowTable.core.Encode(v)
		want := d.Data
		if err != nil {
			return
		}
		merged, err := narrowTable.core.KeepUnknown(&format.Record{Data: []byte(old)}, want)
		if err != nil {
			is(t, err, ErrSchema)
			return
		}
		back, err := narrowTable.core.DecodeData(merged)
		must(t, err)
		v, _ = narrowTable.core.DecodeData(want)
		got, _ := json.Marshal(back)
		if want, _ = json.Marshal(v); string(got) != string(want) {
			t.Fatalf("got %s, want %s", got, want)
		}
	})
}
