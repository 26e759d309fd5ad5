package jsonvalue

import (
	"encoding/json"
	"encoding/json/jsontext"
	"reflect"
	"testing"
	"time"
)

type embeddedPart struct{ E int8 }

// everyKind has a field of each kind that Unmarshal gives to json/v2.
type everyKind struct {
	embeddedPart
	S    string `json:"s,omitempty"`
	Sk   string `json:"s_k"`
	B    []byte
	A    [2]uint8
	I    int64
	U    uint16
	F    float32
	G    float64
	Ok   bool
	T    time.Time `json:",omitzero"`
	D    time.Duration
	P    **int
	L    []everyKind
	M    map[string]*everyKind
	N    map[int][]string
	Skip int `json:"-"`
}

func decodesAlike[T any](t *testing.T, types *Types, data []byte) {
	t.Helper()
	var want T
	wantErr := json.Unmarshal(data, &want)
	var got T
	err := types.Unmarshal(data, &got)
	if !reflect.DeepEqual(got, want) || (err == nil) != (wantErr == nil) {
		t.Errorf("%s: got %#v, %v; want %#v, %v", data, got, err, want, wantErr)
	}
}

func FuzzUnmarshal(f *testing.F) {
	for _, text := range []string{
		`{"s":"a\ud800\u003c","S":"b","SK":"c","s_K":"d","E":-128,"Skip":1,"-":2,"other":[{}]}`,
		`{"B":"YQ==","A":[1,2,3],"I":9007199254740993,"U":1,"F":1e-50,"G":-0,"Ok":true}`,
		`{"B":[1,2],"A":[1],"T":"2027-01-04T03:04:05.6+01:00","D":5,"P":7,"P":null}`,
		`{"L":[{"I":1},null],"L":[{"U":2}],"M":{"a":{"I":1},"a":{"U":1},"":null},"N":{"-1":[]}}`,
		"{\"s\":\"\xff\"} ", `{"I":1.0}`, `{"U":-0}`, `{"N":{"+1":null,"01":[null]}}`, `null`, `{}x`,
		`{"T":"2027-01-04T3:04:05,6Z","B":"YQ\n==","F":1e39}`, `{"T":null,"I":null,"A":null}`,
	} {
		f.Add([]byte(text))
	}
	var types Types
	if !types.of(reflect.TypeFor[everyKind]()).plain {
		f.Fatal("json/v2 does not get the type")
	}
	f.Fuzz(func(t *testing.T, data []byte) { decodesAlike[everyKind](t, &types, data) })
}

// json/v2 would read these otherwise.
func TestUnmarshalLeavesOddTypesToEncodingJSON(t *testing.T) {
	type inner struct{ X int }
	type tagged struct {
		A inner `json:",inline"`
		B inner `json:",embed"`
		C int   `json:"c,case:strict"`
	}
	var types Types
	decodesAlike[[]tagged](t, &types, []byte(`[{"A":{"X":1},"B":{"X":2},"C":3}]`))
	decodesAlike[map[string]json.Number](t, &types, []byte(`{"a":"no number"}`))
}

// ownWay ignores its JSON.
type ownWay struct{ X int }

func (*ownWay) UnmarshalJSONFrom(d *jsontext.Decoder) error { return d.SkipValue() }

func TestUnmarshalCallsTheMethodsForV2(t *testing.T) {
	decodesAlike[[]ownWay](t, new(Types), []byte(`[{"X":1}]`))
}
