package survey

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestRoundsAreSharedFreshAndSpaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds := 0
		r := NewRounds(func(context.Context) (time.Time, int) {
			defer time.Sleep(100 * time.Millisecond)
			rounds++
			return time.Now(), 200
		})
		var callers sync.WaitGroup
		for range 1000 {
			callers.Go(func() {
				called := time.Now()
				if began, err := r.Next(t.Context()); err != nil || began.Before(called) {
					t.Errorf("a call at %v got the round of %v: %v", called, began, err)
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		if callers.Wait(); rounds > 6 {
			t.Errorf("%d rounds of 200 peers in 10 s", rounds)
		}
	})
}

func TestRoundThatIsCutShortCountsForNobody(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	r := NewRounds(func(ctx context.Context) (bool, int) {
		cancel()
		return ctx.Err() == nil, 0
	})
	if _, err := r.Next(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if whole, err := r.Next(t.Context()); !whole || err != nil {
		t.Errorf("got %v, %v", whole, err)
	}
}

// A field that is renamed would be empty at the nodes of another release.
func TestWireFormat(t *testing.T) {
	want, err := os.ReadFile("testdata/node.json")
	got := Encode(Node{Replicas: []Replica{{Cause: 1, Distance: 1, Far: true}}, Sync: &Sync{},
		Changes: []Change{{}}, Transactions: &Transactions{}, Trouble: 1, Renewal: 1})
	if err != nil || string(got) != strings.TrimSpace(string(want)) {
		t.Errorf("%v; got\n%s", err, got)
	}
	if _, err := Decode[Node]([]byte(`{"OfALaterRelease":1}`)); err != nil {
		t.Error(err)
	}
	for _, bad := range []string{"", `{"Reads":"9-99999"}`, strings.Repeat(" ", maxState) + "{}"} {
		if _, err := Decode[Node]([]byte(bad)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%.20q: %v", bad, err)
		}
	}
}
