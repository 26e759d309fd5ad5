package trace

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/codec"
)

func encoded(waits ...Wait) []byte {
	var e codec.Encoder
	(&Waits{list: waits}).Put(&e)
	return e.B
}

func TestAnswerExplainsAPartOfTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := new(Waits)
		for range 2 {
			timer := BeginAt(With(t.Context(), w), Network, "n1")
			time.Sleep(10 * time.Nanosecond)
			timer.EndWith(encoded(Wait{Lock, "", 3}, Wait{Replica, "n3", 4}, Wait{99, "", 1}))
		}
		want := []Wait{{Lock, "n1", 6}, {Replica, "n3", 8}, {Network, "n1", 6}}
		if !slices.Equal(w.List(), want) {
			t.Fatal(w.List())
		}
	})
}

func FuzzAnswer(f *testing.F) {
	var many []Wait
	for i := range 2 * maxWaits {
		many = append(many, Wait{Disk, fmt.Sprint(i), -1})
	}
	f.Add(encoded(many...))
	f.Add(encoded(Wait{Lock, "n", 1})[:3])
	f.Fuzz(func(t *testing.T, b []byte) {
		w := new(Waits)
		BeginAt(With(context.Background(), w), Network, "n1").EndWith(b)
		bad := func(x Wait) bool { return x.Took <= 0 || x.Node == "" || x.Cause > Network }
		if len(w.List()) > maxWaits || slices.ContainsFunc(w.List(), bad) {
			t.Fatal(w.List())
		}
	})
}
