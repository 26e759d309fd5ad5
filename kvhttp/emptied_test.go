package kvhttp_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testsize"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

// A host with an empty directory gets its vote back by itself, so no step of the way may send the
// operator to change the voters.
func TestAnEmptiedHostNeedsNoCommand(t *testing.T) {
	testsize.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		c.Settle()
		c.LoseDisk(0)
		c.SlowDisk(1, 50*time.Millisecond) // so that each step takes its time
		c.Start(0)
		sawJoining := false
		for isBack := false; !isBack; time.Sleep(40 * time.Millisecond) {
			for _, n := range []*kv.Node{c.Node(0), c.Node(2)} {
				r, err := kvhttp.Survey(t.Context(), n)
				if err != nil {
					t.Fatal(err)
				}
				said := fmt.Sprint(r.Text, r.Problems)
				if strings.Contains(said, "kvctl voters") || strings.Contains(said, "kvctl recover") {
					t.Fatalf("%s says: %s", r.By, said)
				}
				sawJoining = sawJoining || strings.Contains(fmt.Sprint(r.Quorum), "joining")
				isBack = r.InSync && r.Quorum.Voting == 3
			}
		}
		if !sawJoining {
			t.Error("no report has shown the host on its way")
		}
	})
}

func TestAnEmptiedHostIsNamedBesideADeadOne(t *testing.T) {
	testsize.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		c.Settle()
		c.Kill(1)
		c.LoseDisk(0)
		c.Start(0)
		time.Sleep(10 * time.Second)
		for _, i := range []int{0, 2} {
			r, err := kvhttp.Survey(t.Context(), c.Node(i))
			if err != nil {
				t.Fatal(err)
			}
			said := fmt.Sprint(r.Text, r.Problems, r.Quorum.Voters[0].Text)
			for _, want := range []string{"because n2 is down, and n1 is emptied.",
				"n1 has an empty directory", "Start n2,", "]lost its disk"} {
				if !strings.Contains(said, want) {
					t.Errorf("%s does not say %q: %s", r.By, want, said)
				}
			}
		}
	})
}
