package rawqueue

import (
	"fmt"
	"reflect"
	"testing"
	"time"
)

func TestStoredFormat(t *testing.T) {
	at := time.Date(2026, 12, 30, 0, 0, 0, 0, time.UTC)
	for text, want := range map[string]Entry{
		`1 {} "x"`: {Data: []byte(`"x"`)},
		`1 {"failed":2,"lost":1,"error":"a b","died":"2026-12-30T00:00:00Z","unique":"aw==",` +
			`"schedule":"s","period":"2026-12-30T00:00:00Z","since":7} {"A":1}`: {
			History{Failed: 2, Lost: 1, Error: "a b", Died: at, Unique: []byte("k"), Schedule: "s",
				Period: at, Since: 7}, []byte(`{"A":1}`)},
	} {
		if got, _ := Decode([]byte(text)); string(want.encode()) != text ||
			!reflect.DeepEqual(got, want) {
			t.Errorf("the format has changed: %s, %+v", want.encode(), got)
		}
	}
	q := Named("q")
	got := fmt.Sprintf("%s %s %s %s", q.Key(waitingPlace("id", at)),
		q.Key(Claim{"C", 7}.Place("id")), q.Key(Consumers+"C"), q.Key(deadPlace("id")))
	if got != "kvqueue/q/j/w/01798588800000000/{id} kvqueue/q/j/r/C/7/{id} kvqueue/q/j/c/C "+
		"kvqueue/q/d/{id}" {
		t.Errorf("the format has changed: %s", got)
	}
}

func FuzzEntry(f *testing.F) {
	f.Add([]byte(`1 {"failed":1,"unique":"aw=="} {"A":1}`))
	f.Add([]byte(`{"every":1000000,"offset":-5}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		e, _ := Decode(b)
		if back, known := Decode(e.encode()); !known || string(back.Data) != string(e.Data) {
			t.Fatalf("%q loses its value: %+v", b, back)
		}
		_, _ = IsPrompt(string(b)), ClaimOf(string(b))
		now := time.Unix(1e9, 0)
		if p := decodeSeries("p", b); !p.Stopped && !p.upcoming(now).After(now) {
			t.Fatalf("%q has the wrong next period %v", b, p.upcoming(now))
		}
	})
}
