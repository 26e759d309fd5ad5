package jsonvalue

import (
	"encoding/json"
	"math"
	"reflect"
	"testing"
	"time"
	"uuid"

	"pgregory.net/rapid"

	"github.com/hessonite/kv/internal/testing/property"
)

type (
	formPart struct {
		A string `json:"a,omitempty"`
		N uint8
	}
	formBase struct{ Base int16 }
	// formed has a field of each kind that a form knows.
	formed struct {
		B bool  `json:",omitempty"`
		I int64 `json:",omitempty"`
		formBase
		U    uint64
		F    float64 `json:",omitempty"`
		G    float32
		S    string
		Raw  []byte    `json:",omitempty"`
		At   time.Time `json:",omitzero"`
		ID   uuid.UUID `json:",omitzero"`
		In   formPart  `json:",omitzero"`
		Ptr  *int
		List []formPart `json:",omitempty"`
		Pair [2]int8
		Map  map[string][]int
	}
	// nearlyZero has omitzero leave out more than its zero value.
	nearlyZero int
	formCycle  struct{ Next []formCycle }
)

func (n nearlyZero) IsZero() bool { return n < 10 }

// formTexts tells for each text whether formed knows all of it without encoding.
var formTexts = map[string]bool{
	`{}`: true,
	`{"B":true,"I":-9223372036854775808,"Base":-32768,"U":18446744073709551615}`: true,
	`{"F":-1.5e-7,"G":0.1,"S":"\"é\\\n","Raw":"AQ=="}`:                           true,
	`{"At":"2020-01-01T00:00:00.5+01:00","In":{"a":"x","N":0},"Ptr":0}`:          true,
	`{"ID":"6f1c2a9e-53b7-4d08-9c41-7be0a5d3f812"}`:                              true,
	`{"Ptr":null,"List":[{},{"N":255}],"Pair":[1,-1],"Map":{"":[],"k":null}}`:    true,

	`{"X":1}`: false, `{"U":1,"X":1}`: false, `{"In":{"N":1,"X":1}}`: false, // unknown
	`{"List":[{"X":1}]}`: false, `{"Pair":[1,2,3]}`: false, `{"u":1}`: false,
	`{"U":1,"U":2}`: false, `{"Map":{"k":[1],"k":[2]}}`: false, // twice
	`{"B":false}`: false, `{"I":0}`: false, `{"F":0.0}`: false, `{"Raw":""}`: false, // omitted
	`{"List":[]}`: false, `{"List":null}`: false, `{"In":{"N":0}}`: false,
	`{"At":"0001-01-01T00:00:00Z"}`:                 false,
	`{"ID":"00000000-0000-0000-0000-000000000000"}`: false,
	`{"F":12345678901234567891}`:                    false,                                      // rounded
	`{"Base":32768}`:                                false, `{"U":18446744073709551616}`: false, // no value
	`{"U":-1}`: false, `{"U":01}`: false, `{"U":1.5}`: false, `{"G":1e39}`: false,
	`{"G":.5}`: false, `{"G":Inf}`: false, `{"S":1}`: false, `{"Raw":"A"}`: false,
	`{"At":"noon"}`: false, "{\"S\":\"\n\"}": false, "{\"S\":\"1234567\x1f\"}": false,
	`{"S":"\"}`: false, `{"U":1}}`: false, `{"U":1,}`: false, `{"List":[{},]}`: false,
	`{"Map":{"k":[],}}`: false, ``: false,
	`{"\u0049":0}`: false, `{"I" :0}`: false, `{"F":-0}`: false, `{"Pair":[1]}`: false,
}

func TestKnowsAll(t *testing.T) {
	var types Types
	for text, want := range formTexts {
		for _, when := range []string{"before", "after"} {
			if got := types.KnowsAll(reflect.TypeFor[formed](), []byte(text)); got != want {
				t.Errorf("%s: %s a read, got %t, want %t", text, when, got, want)
			}
			_ = types.UnmarshalToEdit([]byte(text), new(formed))
		}
	}
}

func TestTextThatWasReadIsNotDecodedAgain(t *testing.T) {
	var types Types
	data := []byte(`{"U":1,"S":"text"}`)
	if err := types.UnmarshalToEdit(data, new(formed)); err != nil {
		t.Fatal(err)
	}
	check := func() { types.KnowsAll(reflect.TypeFor[formed](), data) }
	if got := testing.AllocsPerRun(10, check); got > 0 {
		t.Errorf("got %v allocations", got)
	}
}

// UnmarshalToEdit reads what encoding/json does. A text that is known whole loses no field.
func FuzzForm(f *testing.F) {
	for text := range formTexts {
		f.Add([]byte(text))
	}
	var types Types
	f.Fuzz(func(t *testing.T, data []byte) {
		got, want := formed{S: "stale", Map: map[string][]int{"stale": nil}}, formed{}
		err, wantErr := types.UnmarshalToEdit(data, &got), json.Unmarshal(data, &want)
		if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Fatalf("%q: got %+v, %v, want %+v, %v", data, got, err, want, wantErr)
		}
		again, err := json.Marshal(got)
		if err != nil || !types.KnowsAll(reflect.TypeOf(got), data) {
			return
		}
		var before, after map[string]json.RawMessage
		_ = json.Unmarshal(data, &before)
		_ = json.Unmarshal(again, &after)
		for name := range before {
			if after[name] == nil {
				t.Fatalf("%q is said to be known, but comes back as %s", data, again)
			}
		}
	})
}

func TestExactValuesComeBack(t *testing.T) {
	type drawn struct {
		I    int64 `json:",omitempty"`
		U    uint64
		G    float32 `json:",omitzero"`
		S    string
		Raw  []byte
		Ptr  *formPart
		List [][2]formPart `json:",omitempty"`
		Map  map[string]bool
	}
	var types Types
	property.Check(t, func(t *rapid.T) {
		v := rapid.Make[drawn]().Draw(t, "v")
		data, exact, err := types.Marshal(&v)
		var back drawn
		if err != nil || json.Unmarshal(data, &back) != nil {
			t.Fatal(err)
		}
		if exact && !reflect.DeepEqual(v, back) {
			t.Fatalf("%s is said to be exactly %+v", data, v)
		}
	})
}

func TestOnlyWhatComesBackIsExact(t *testing.T) {
	type tagged struct {
		Name  string
		Cache int `json:"-" kv:"-"`
	}
	type omits struct {
		N nearlyZero `json:",omitzero"`
	}
	type quoted struct {
		N int `json:",string"`
	}
	noon := time.Date(2020, 1, 1, 12, 0, 0, 0, time.UTC)
	for p, want := range map[any]bool{
		&formed{S: "é", At: noon, List: []formPart{{}}, Map: map[string][]int{"k": {}}}: true,
		&tagged{Name: "a"}:    true,
		&formed{ID: someUUID}: true,

		&tagged{Cache: 1}:                              false,
		&[]map[string]tagged{{"k": {Cache: 1}}}:        false,
		&formed{At: noon.In(time.FixedZone("GMT", 0))}: false,
		&formed{At: time.Now()}:                        false,
		&formed{List: []formPart{}}:                    false,
		&formed{Raw: []byte{}}:                         false,
		&formed{F: math.Copysign(0, -1)}:               false,
		&formed{Ptr: new(1)}:                           false,
		&omits{N: 9}:                                   false,
		&quoted{}:                                      false,
		&formCycle{}:                                   false,
		new(any(7)):                                    false,
		new(json.Number("")):                           false,
	} {
		if _, exact, err := new(Types).Marshal(p); err != nil || exact != want {
			t.Errorf("%#v: got %t, %v, want %t", p, exact, err, want)
		}
	}
}
