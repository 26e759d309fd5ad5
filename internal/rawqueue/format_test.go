package rawqueue

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/rawqueue/periodic"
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
	got := fmt.Sprintf("%s %s %s %s", q.Key(waitingKey("id", at)),
		q.Key(Claim{"C", 7}.QueueKey("id")), q.Key(Consumers+"C"), q.Key(deadKey("id")))
	if got != "kvqueue/q/j/w/01798588800000000/{id} kvqueue/q/j/r/C/7/{id} kvqueue/q/j/c/C "+
		"kvqueue/q/d/{id}" {
		t.Errorf("the format has changed: %s", got)
	}
}

func TestKeysOfTheNewKinds(t *testing.T) {
	at, bare, lane := time.UnixMicro(7), strings.Repeat("0", bareID), Lane("{a/b#}")
	var got []string
	for _, id := range []string{bare + "nx", bare + "x" + lane.inID()} {
		for _, qkey := range []string{waitingKey(id, at), Claim{"C", 7}.QueueKey(id), deadKey(id),
			failingKey(id), finishedKey(done, id)} {
			if got = append(got, strings.Replace(qkey, bare, "ID", 1)); IDOf(qkey) != id {
				t.Errorf("got the ID %q of %q", IDOf(qkey), qkey)
			}
		}
	}
	got = append(got, lane.entry(at, true), lane.entry(at, false))
	if want := strings.Fields(`j/x/00000000000000007/{IDnx} j/s/C/7/{IDnx} e/{IDnx} f/{IDnx}
		z/d/00000000000/{IDnx}
		l/w/{a/b#}/00000000000000007/IDx-YS9iIw j/t/{a/b#}/C/7/IDx-YS9iIw e/{IDx-YS9iIw}
		f/{a/b#}/IDx-YS9iIw z/d/00000000000{a/b#}/IDx-YS9iIw
		j/o/00000000000000007n{a/b#} j/o/00000000000000007/{a/b#}`,
	); !slices.Equal(got, want) {
		t.Errorf("the format has changed: %q", got)
	}
}

func TestKeysOfRecordsByTheirEnd(t *testing.T) {
	id := strings.Repeat("0", bareID-13) + "1ABCDEFGHIJKLx"
	var got []string
	for _, id := range []string{id, id + Lane("{a#}").inID()} {
		got = append(got, tagged(placeOf(done, id, time.UnixMilli(16)), id),
			markKey(recordPointers, id))
	}
	got = append(got, placeOf(cancelled, id, time.UnixMilli(0)))
	want := strings.Fields(strings.ReplaceAll(`z/d-/fffffffffeffffffe/{ID} z/i/{ID}
		z/d-/fffffffffeffffffe{a#}/ID-YSM z/i/{a#}/ID-YSM z/c-/ffffffffffffffffe`, "ID", id))
	if !slices.Equal(got, want) {
		t.Errorf("the format has changed: %q", got)
	}
}

func FuzzEntry(f *testing.F) {
	f.Add([]byte(`1 {"failed":1,"unique":"aw=="} {"A":1}`))
	f.Add([]byte(`{"every":1000000,"offset":-5}`))
	f.Add([]byte(`{"program":"shop","unanswered":"2000-01-01T00:00:00Z"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		e, _ := Decode(b)
		if back, known := Decode(e.encode()); !known || string(back.Data) != string(e.Data) {
			t.Fatalf("%q loses its value: %+v", b, back)
		}
		_, _ = Timing(string(b))
		_, _, _ = ClaimOf(string(b)), laneOfID(string(b)).Text(), pastDue(string(b), time.Time{})
		_, _ = SeriesName(b).Lane(), SeriesName(b).Text()
		now := time.Unix(1e9, 0)
		if d := periodic.Decode(b); !d.NeedsVoucher() && (d.IsHeld(now) || !d.Allows(now, now)) {
			t.Fatalf("%q holds a schedule that needs no voucher", b)
		}
		if p := decodeSeries("p", b, nil); p.isActive() && !p.after(now).After(now) {
			t.Fatalf("%q has the wrong next period %v", b, p.after(now))
		}
	})
}
