package jsonvalue

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
	"uuid"
)

type (
	label   string
	octet   uint8
	readRow struct {
		A string
		B *int `json:",omitempty"`
	}
	// everyForm has a field of each kind that the reader takes.
	everyForm struct {
		embeddedPart
		S      string `json:"s,omitempty"`
		Upper  label  `json:"S"`
		B      []byte
		Octets []octet
		A      [2]uint8
		I      int64
		U      uint16
		F      float32
		G      float64
		Ok     bool
		T      time.Time `json:"früh,omitzero"`
		ID     uuid.UUID
		Refs   []*uuid.UUID
		D      time.Duration
		P      **int
		L      []readRow
		M      map[label]readRow
		Empty  struct{}
		Skip   int `json:"-"`
	}
)

var someUUID = uuid.MustParse("6f1c2a9e-53b7-4d08-9c41-7be0a5d3f812")

func writtenForms(t testing.TB) (texts [][]byte) {
	for _, v := range []everyForm{
		{},
		{B: []byte{}, L: []readRow{}, M: map[label]readRow{}, T: time.Unix(1, 0).UTC()},
		{embeddedPart: embeddedPart{-128}, S: "<Łódź>\n\"😀\\", Upper: "plain", B: []byte("abcd"),
			Octets: []octet{1}, A: [2]uint8{0, 255}, I: math.MinInt64, U: 65535, F: 0.1, G: -1e-300,
			Ok: true, T: time.Date(2027, 1, 4, 3, 4, 5, 6, time.FixedZone("", 5400)), D: 10,
			ID: someUUID, Refs: []*uuid.UUID{nil, new(uuid.Max())},
			P: new(new(7)), L: []readRow{{"a", new(1)}, {}},
			M: map[label]readRow{"": {"a", new(1)}, "é": {}}},
	} {
		text, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, text)
	}
	return texts
}

func TestReaderTakesWhatMarshalWrites(t *testing.T) {
	f := new(Types).of(reflect.TypeFor[everyForm]()).form
	if f == nil {
		t.Fatal("a field has cost the type its form")
	}
	for _, text := range writtenForms(t) {
		var got, want everyForm
		if err := json.Unmarshal(text, &want); err != nil {
			t.Fatal(err)
		}
		if !f.read(text, reflect.ValueOf(&got).Elem()) {
			t.Errorf("it has refused %s", text)
		}
		clear(text)
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %#v, want %#v", got, want)
		}
	}
}

// readsAlike is decodesAlike. It also fails if the reader takes a text of which a write would lose
// a part.
func readsAlike(t *testing.T, types *Types, text []byte) {
	t.Helper()
	decodesAlike[everyForm](t, types, text)
	v := reflect.ValueOf(new(everyForm)).Elem()
	if !types.of(v.Type()).form.read(text, v) {
		return
	}
	if err := jsonv2.Unmarshal(text, new(everyForm), onlyWhole); err != nil {
		t.Errorf("the reader has taken %s: %v", text, err)
	}
}

func TestPlainLengthFindsEachByteAtEachPlace(t *testing.T) {
	const size = 19
	for _, filling := range []string{" ", "#", "]", "\xff"} {
		for c := range 256 {
			for at := range size {
				text := []byte(strings.Repeat(filling, size))
				text[at] = byte(c)
				want := size
				if c < ' ' || c == '"' || c == '\\' {
					want = at
				}
				got, mayBeWide := plainLength(text)
				if got != want {
					t.Fatalf("%q: got %d, want %d", text, got, want)
				}
				if c >= utf8.RuneSelf && !mayBeWide {
					t.Fatalf("%q counts as ASCII", text)
				}
			}
		}
	}
}

// Each text that is one byte away from a written one gets the result of encoding/json.
func TestReaderAgreesOnChangedTexts(t *testing.T) {
	var types Types
	text := writtenForms(t)[2]
	for i := range text {
		readsAlike(t, &types, text[:i])
		readsAlike(t, &types, slices.Concat(text[:i], text[i+1:]))
		for _, c := range []byte("0-.\"\\,\n\xff") {
			readsAlike(t, &types, slices.Concat(text[:i], []byte{c}, text[i:]))
		}
	}
}

func FuzzReader(f *testing.F) {
	for _, text := range writtenForms(f) {
		f.Add(text)
	}
	for _, text := range []string{
		`null`, `{}x`, `{"E":128}`, `{"s":"\ud800"}`, `{"S":"a","s":"b"}`, `{"ok":true}`,
		`{"B":[1]}`, `{"B":"YQ"}`, `{"B":"YR=="}`, `{"A":[1]}`, `{"A":[1,2,3]}`, `{"A":"YQ=="}`,
		`{"I":-0,"U":-0}`, `{"I":1e2}`, `{"I":9223372036854775808}`, `{"U":65536}`, `{"F":1e39}`,
		`{"F":1e-50,"G":-0}`, `{"G":+1}`, `{"G":1.}`, `{"früh":"2027-01-04T3:04:05,6Z"}`,
		`{"früh":null,"P":null,"L":[null]}`, `{"L":[{"A":"a"}],"L":[{"B":1}]}`, `{"Skip":1}`,
		`{"M":{"a":{"A":"a"},"a":{"B":1},"b":null}}`, `{"Empty":{"a":1}}`,
		`{"M":{"a":{},"\u0061":{}}}`, `{"A":[]}`, `{"I":-9223372036854775809}`, `{"I":-}`,
		`{"I":9223372036854775807}`, `{"U":18446744073709551617}`, `{"s":"Łódź, plain and long"}`,
		`{"ID":"6F1C2A9E53B74D089C417BE0A5D3F812"}`, `{"ID":""}`, `{"ID":null}`, `{"ID":[1]}`,
		`{"ID":"\u0036f1c2a9e-53b7-4d08-9c41-7be0a5d3f812"}`,
	} {
		f.Add([]byte(text))
	}
	var types Types
	f.Fuzz(func(t *testing.T, data []byte) { readsAlike(t, &types, data) })
}

func BenchmarkReader(b *testing.B) {
	type person struct {
		Tenant            int64
		ID                uuid.UUID
		Name, Email, Note string
		Created           time.Time
	}
	text, err := json.Marshal(person{7, someUUID, "Ann Example", "ann@example.com",
		strings.Repeat("note ", 20), time.Unix(1<<31, 0).UTC()})
	if err != nil {
		b.Fatal(err)
	}
	var types Types
	for name, decode := range map[string]func([]byte, any) error{
		"read": types.Unmarshal, "edit": types.UnmarshalToEdit,
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			var v person
			for b.Loop() {
				if err := decode(text, &v); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
