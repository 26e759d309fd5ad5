//go:build heavy

package kvhttp_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

// A host with an empty directory gets its vote back by itself, so no step of the way may send the
// operator to change the voters.
func TestAnEmptiedHostNeedsNoCommand(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		c.Settle()
		c.LoseDisk(0)
		c.SlowDisk(1, 100*time.Millisecond) // so that each step lasts for several surveys
		c.Start(0)
		var sawJoining, isBack atomic.Bool
		look := func(n *kv.Node) {
			r, err := kvhttp.Survey(t.Context(), n)
			if err != nil {
				t.Error(err)
				return
			}
			said := fmt.Sprint(r.Text, r.Problems)
			if strings.Contains(said, "kvctl voters") || strings.Contains(said, "kvctl recover") {
				t.Errorf("%s says: %s", r.By, said)
			}
			if strings.Contains(fmt.Sprint(r.Quorum), "joining") {
				sawJoining.Store(true)
			}
			if r.InSync && r.Quorum.Voting == 3 {
				isBack.Store(true)
			}
		}
		// A survey can last longer than a step, so none waits for the one before.
		var surveys sync.WaitGroup
		deadline := time.Now().Add(time.Minute)
		for !isBack.Load() && !t.Failed() && time.Now().Before(deadline) {
			surveys.Go(func() { look(c.Node(0)) })
			surveys.Go(func() { look(c.Node(2)) })
			time.Sleep(40 * time.Millisecond)
		}
		surveys.Wait()
		if !isBack.Load() {
			t.Error("the host is not back")
		}
		if !sawJoining.Load() {
			t.Error("no report has shown the host on its way")
		}
	})
}

func TestAnEmptiedHostIsNamedBesideADeadOne(t *testing.T) {
	testkit.Slow(t)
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
