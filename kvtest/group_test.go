//go:build heavy

package kvtest_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

var must = testcluster.Must

const testKeys = 16

func key(k int) []byte { return fmt.Appendf(nil, "key %d", k) }

// checkEveryNodeAnswers writes through each node, and reads that through the next one.
func checkEveryNodeAnswers(t *testing.T, c *kvtest.Cluster) {
	t.Helper()
	for i := range c.Len() {
		for k := range testKeys {
			must(t, c.Node(i).Set(t.Context(), key(k), []byte(kvtest.ID(i))))
			value, err := c.Node((i+1)%c.Len()).Get(t.Context(), key(k))
			if err != nil || string(value) != kvtest.ID(i) {
				t.Fatalf("%q, written through %s: %q, %v", key(k), kvtest.ID(i), value, err)
			}
		}
	}
}

func TestSplitDividesTheSlots(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := testcluster.NewGroup(t, 2, kvtest.Split(3))
		checkEveryNodeAnswers(t, c)
		names, shards := []string{"main", "main-2", "main-3"}, []int{85, 85, 86}
		states := []replica.State{replica.Primary, replica.Following}
		for i := range 6 {
			s := c.Node(i).Status()
			if s.GroupName != names[i/2] || s.Slots != shards[i/2]*cluster.SlotsPerShard ||
				s.State != states[i%2] || s.Keys == 0 {
				t.Errorf("%s is %v in group %q, with %d slots and %d keys",
					s.ID, s.State, s.GroupName, s.Slots, s.Keys)
			}
		}
	})
}

func TestRestartJoinsItsOwnGroup(t *testing.T) {
	for name, test := range map[string]struct {
		size int
		opts func(t *testing.T) []kvtest.Option
	}{
		"in memory": {2, func(*testing.T) []kvtest.Option { return nil }},
		"alone":     {1, func(*testing.T) []kvtest.Option { return nil }},
		"on disk":   {1, func(*testing.T) []kvtest.Option { return []kvtest.Option{kvtest.OnDisk()} }},
	} {
		t.Run(name, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				c := testcluster.NewGroup(t, test.size, append(test.opts(t), kvtest.Split(2))...)
				second := test.size // it leads the second group
				c.Kill(second)
				c.Restart(second)
				if s := c.Node(second).Status(); s.GroupName != "main-2" ||
					s.Slots != cluster.NumSlots/2 {
					t.Fatalf("%s is in group %q, with %d slots", s.ID, s.GroupName, s.Slots)
				}
				checkEveryNodeAnswers(t, c)
			})
		})
	}
}

// fatalT keeps the message with which a test would fail.
type fatalT struct {
	testing.TB
	message string
}

func (t *fatalT) Fatalf(f string, args ...any) {
	t.message = fmt.Sprintf(f, args...)
	runtime.Goexit()
}

func TestBadCountsFailTheTest(t *testing.T) {
	for _, test := range []struct {
		open      func(testing.TB, int, ...kvtest.Option) *kvtest.Cluster
		n, groups int
		want      string
	}{
		{kvtest.NewGroup, 1, 0, "Split(0): give 1 to 256 groups"},
		{kvtest.NewGroup, 1, -1, "Split(-1): give 1 to 256 groups"},
		{kvtest.NewGroup, 1, 257, "Split(257): give 1 to 256 groups"},
		{kvtest.NewGroup, 0, 2, "0 nodes: a group needs at least one"},
		{kvtest.NewGroup, -1, 1, "-1 nodes: a group needs at least one"},
		{kvtest.NewCluster, 2, 2, "Split(2) is an option of NewGroup"},
	} {
		fatal, done := &fatalT{TB: t}, make(chan struct{})
		go func() {
			defer close(done)
			test.open(fatal, test.n, kvtest.Split(test.groups))
		}()
		<-done
		if !strings.Contains(fatal.message, test.want) {
			t.Errorf("the test fails with %q, want %q", fatal.message, test.want)
		}
	}
}
