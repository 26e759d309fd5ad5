package jsonvalue

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"
)

type (
	Billing  struct{ City string }
	Shipping struct{ City string }
	both     struct {
		Billing
		*Shipping
	}
	shadow struct {
		Billing
		City string
	}
	stamp struct {
		time.Time
		By string
	}
	twoCoders struct {
		time.Time
		*big.Int
		ID int
	}
	deepStamp     struct{ stamp }
	money         struct{ cents int }
	base          struct{ ID int }
	behindPointer struct{ *base }
	one[T any]    struct{ V T }
	object        = map[string]any
	tree          struct {
		Kids []tree
		Name string
	}
	Loop struct {
		*Loop
		ID int
	}
	secret struct {
		Hash string `json:"-" kv:"-"`
	}
	ordinary struct {
		base
		sync.Mutex
		Name  string   `json:"name"`
		Tags  []string `json:",omitempty"`
		At    *time.Time
		Sizes map[int]float64
		Hash  string `json:"-" kv:"-"`
		//lint:ignore U1000 the check looks at it by reflection
		cache any
		mu    sync.RWMutex
	}
)

// path encodes itself.
type path struct {
	text string
	root *path
}

func (p path) MarshalText() ([]byte, error)  { return []byte(p.text), nil }
func (p *path) UnmarshalText(b []byte) error { p.text, p.root = string(b), p; return nil }

// colour can only be encoded.
type colour int

func (colour) MarshalText() ([]byte, error) { return []byte("red"), nil }

// withDefault decodes itself.
type withDefault struct {
	Name  string
	Extra any
}

func (w *withDefault) UnmarshalJSON(data []byte) error {
	type fields withDefault
	w.Extra = "none"
	return json.Unmarshal(data, (*fields)(w))
}

// salted has another JSON each time.
type salted struct{ salt *int }

func (s salted) MarshalJSON() ([]byte, error) { *s.salt++; return json.Marshal(*s.salt) }
func (s *salted) UnmarshalJSON([]byte) error  { s.salt = new(int); return nil }

func accepts[T any](t *testing.T, v T) {
	t.Helper()
	want, _ := json.Marshal(v)
	if got, _, err := new(Types).Marshal(&v); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%T: got %s, %v, want %s", v, got, err, want)
	} else if err := check(new(Types), reflect.ValueOf(&v).Elem(), got); err != nil {
		t.Errorf("%T: the type passes as plain, but the comparison got %v", v, err)
	}
}

func refuses[T any](t *testing.T, v T, want string) {
	t.Helper()
	if got, _, err := new(Types).Marshal(&v); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%T: got %s, %v, want an error with %q", v, got, err, want)
	}
}

func TestWhatWouldChangeIsRefused(t *testing.T) {
	const large, bad = int64(1234567890123456789), "caf\xe9"
	now := time.Now()
	refuses(t, object{"user": large}, "1234567890123456789")
	refuses(t, object{"user": -large}, "1234567890123456789")
	refuses(t, []any{uint64(1 << 60)}, "1152921504606846976")
	refuses(t, one[any]{one[int64]{large}}, "1234567890123456789")
	refuses(t, one[any]{json.Number("0.1234567890123456789")}, "0.1234567890123456789")
	refuses(t, withDefault{Extra: large}, "1234567890123456789")
	refuses(t, struct {
		A int64
		B any
	}{large, large}, "1234567890123456789")

	refuses(t, bad, "UTF-8")
	refuses(t, tree{Kids: []tree{{Name: bad}}}, "field Name: a text that is not UTF-8")
	refuses(t, map[string]int{bad: 1}, "UTF-8")
	refuses(t, object{"a": []any{object{bad: 1}}}, "UTF-8")
	refuses(t, withDefault{Name: bad}, "UTF-8")
	refuses(t, one[path]{path{text: bad}}, "UTF-8")
	refuses(t, object{"a": &path{text: bad}}, "UTF-8")
	refuses(t, map[path]int{{text: bad}: 1}, "UTF-8")

	refuses(t, both{Billing: Billing{"Aston"}}, "field City")
	refuses(t, both{Shipping: &Shipping{"Bexley"}}, "field City")
	refuses(t, shadow{Billing{"Aston"}, "Bexley"}, "field City")
	refuses(t, []stamp{{now, "ann"}}, "field By")
	refuses(t, object{"a": &stamp{now, "ann"}}, "field By")
	refuses(t, deepStamp{stamp{now, "ann"}}, "field By")
	refuses(t, []time.Time{now.In(time.FixedZone("Amsterdam until 1937", 1172))}, "in UTC")
	accepts(t, []time.Time{now.In(time.FixedZone("", 3600))})
	refuses(t, map[time.Time]stamp{now: {now, "ann"}}, "field By")
	refuses(t, twoCoders{Time: now}, "field Time")
	loop := &Loop{}
	loop.Loop = loop
	refuses(t, loop, "field Loop")

	refuses(t, money{5}, "nothing")
	refuses(t, &secret{"x"}, "nothing")
	refuses(t, struct{ money }{money{5}}, "nothing")
	refuses(t, one[money]{money{5}}, "field V: nothing")
	refuses(t, object{"cause": errors.New("no paper")}, "nothing")
	refuses(t, one[any]{one[error]{errors.New("no paper")}}, "nothing")

	refuses(t, one[error]{errors.New("no paper")}, "decoded")
	refuses(t, one[colour]{1}, "decoded")
	refuses(t, one[big.Int]{*big.NewInt(5)}, "decoded")
	refuses(t, behindPointer{&base{1}}, "decoded")
	refuses(t, math.NaN(), "NaN")
}

func TestWhatComesBackIsAccepted(t *testing.T) {
	now := time.Now()
	o := &ordinary{base: base{1}, Name: "\ufffd \\ufffd", Tags: []string{}, At: &now}
	o.Hash = "x"
	o.mu.RLock()
	o.Lock()
	accepts(t, o)
	accepts(t, struct{}{})
	accepts(t, money{})
	accepts(t, (*tree)(nil))
	accepts(t, one[secret]{secret{"x"}})
	accepts(t, one[*sync.Mutex]{&o.Mutex})
	accepts(t, one[error]{})
	accepts(t, one[json.Number]{})
	accepts(t, one[*[]int]{new([]int)})
	accepts(t, both{Shipping: &Shipping{}})
	accepts(t, shadow{City: "Bexley"})
	accepts(t, stamp{Time: now})
	accepts(t, map[time.Time]int64{now: math.MaxInt64})
	accepts(t, one[*big.Int]{new(big.Int).Lsh(big.NewInt(1), 2000)})
	accepts(t, one[netip.Addr]{netip.MustParseAddr("192.0.2.1")})
	accepts(t, one[path]{path{text: "caf\ufffd"}})
	accepts(t, json.RawMessage(`{"b": 1234567890123456789, "a": "\ufffd"}`))
	accepts(t, withDefault{Name: "ann"})
	accepts(t, object{
		"int": 7, "edge": int64(1 << 53), "round": int64(1e18), "float": 0.1 + 0.2,
		"text": `"1234567890123456789\`, "time": now, "bytes": []byte{0xff}, "nil": (*int)(nil),
		"struct": tree{Name: "a"}, "colour": one[colour]{1},
		"small": float32(0.1), "zeros": json.Number("1.50000000000000000"),
	})
	if _, _, err := new(Types).Marshal(&one[salted]{salted{new(int)}}); err != nil {
		t.Errorf("a type with a random encoding got %v", err)
	}
}

func TestOrdinaryTypesAreNotDecoded(t *testing.T) {
	for _, v := range []any{&ordinary{}, tree{}, "", struct{}{}, map[string][]time.Time{}} {
		if !new(Types).of(reflect.TypeOf(v)).plain {
			t.Errorf("%T is not plain, want it to be", v)
		}
	}
}

func FuzzMarshal(f *testing.F) {
	f.Add("a\"\\", int64(1<<53+1), 0.1)
	f.Add("\xff", int64(-7), 1e300)
	f.Add("\ufffd", int64(1e18), -1e-300)
	f.Fuzz(func(t *testing.T, s string, i int64, x float64) {
		v := []any{s, i, x}
		data, err := json.Marshal(v)
		var back []any
		want := err == nil && utf8.ValidString(s) && json.Unmarshal(data, &back) == nil
		if again, _ := json.Marshal(back); !bytes.Equal(data, again) {
			want = false
		}
		if _, _, err := new(Types).Marshal(&v); (err == nil) != want {
			t.Fatalf("%#v: got %v, want it accepted: %v", v, err, want)
		}
	})
}

func BenchmarkMarshal(b *testing.B) {
	var types Types
	v := &ordinary{Name: "Ann Example", Tags: []string{"a", "b"}, At: new(time.Now())}
	b.Run("checked", func(b *testing.B) {
		for b.Loop() {
			_, _, _ = types.Marshal(&v)
		}
	})
	b.Run("unchecked", func(b *testing.B) {
		for b.Loop() {
			_, _ = json.Marshal(v)
		}
	})
}

// encoding/json encodes a value of any depth, but does not decode it.
func TestMarshalRefusesWhatIsTooDeepToDecode(t *testing.T) {
	type nested []nested
	v := nested{}
	for range maxDepth - 1 {
		v = nested{v}
	}
	if _, _, err := new(Types).Marshal(&v); err != nil {
		t.Errorf("at the limit: %v", err)
	}
	if _, _, err := new(Types).Marshal(&nested{v}); err == nil {
		t.Error("beyond the limit: got no error")
	}
}
