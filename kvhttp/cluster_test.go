//go:build heavy

package kvhttp_test

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// surveyed waits until the kinds of problems and of work in a node's report are exactly these.
func surveyed(t *testing.T, n *kv.Node, kinds ...string) kvhttp.ClusterReport {
	t.Helper()
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		r, err := kvhttp.Survey(t.Context(), n)
		tc.Must(t, err)
		var got []string
		for _, p := range r.Problems {
			got = append(got, p.Kind)
		}
		for _, w := range r.Work {
			got = append(got, w.Kind)
		}
		if slices.Equal(got, kinds) {
			return r
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("got %v, want %v in\n%+v", got, kinds, r)
		}
	}
}

// surveyShows checks a value, as %+v prints it, against patterns.
func surveyShows(t *testing.T, v any, patterns ...string) {
	t.Helper()
	for _, p := range patterns {
		if s := fmt.Sprintf("%+v", v); !regexp.MustCompile(p).MatchString(s) {
			t.Errorf("%q is missing in\n%s", p, s)
		}
	}
}

// The caller of a transaction dies while its home is cut off. The intent in the other group stays.
func TestSurveyFindsAStuckIntent(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 1, kvtest.Split(3))
		home, other := tc.KeyIn(cluster.Slots(1, 5000)), tc.KeyIn(cluster.Slots(6000, 9000))
		c.Network.Isolate("n1")
		var caller sync.WaitGroup
		n := c.Node(2)
		caller.Go(func() {
			_ = n.Transact(t.Context(), func(tx *kv.Tx) error {
				tx.Set(home, nil)
				tx.Set(other, nil)
				return nil
			})
		})
		c.WaitStatus(1, "prepared", func(s kv.Status) bool { return s.Transactions.Intents == 1 })
		c.Kill(2)
		caller.Wait()
		c.Restart(2)
		r := surveyed(t, c.Node(1), "failover_waits", "stuck_intent", "no_answer", "no_replica",
			"no_replica")
		slot := cluster.KeySlot(home)
		surveyShows(t, r.Problems[1],
			fmt.Sprintf("on n2 for 1. s.*slot %d, in group main\\.", slot),
			"n2 reaches that group's primary, n1")
		surveyShows(t, *r.Transactions, fmt.Sprintf("Intents:1 .*Home:%d}", slot))
		page := httptest.NewRecorder()
		kvhttp.Status(c.Node(1)).ServeHTTP(page, httptest.NewRequest("GET", "/cluster", nil))
		surveyShows(t, page.Body, fmt.Sprintf("of 1; home: slot %d<", slot))

		c.Network.Heal()
		r = surveyed(t, c.Node(1), "no_replica", "no_replica", "no_replica")
		surveyShows(t, *r.Transactions, "Intents:0 .*Seconds:0 .*Home:-1}")
	})
}

func TestSurveyOfAStandaloneNode(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		for _, bad := range []string{"javascript:x", "n1:80", "https://me:secret@n1/"} {
			if err := (kv.Options{StatusURL: bad}).Validate(); !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("%q: %v", bad, err)
			}
		}
		n, err := kv.Open(t.Context(), kv.Options{StatusURL: "http://n1/s/", MaxMemory: 16 << 20})
		tc.Must(t, err)
		defer n.Close()
		surveyShows(t, surveyed(t, n), "Settled:true", "URL:http://n1/s/", "Quorum:<nil>")
		for i := 0; n.Set(t.Context(), tc.Key("k", i), make([]byte, 4000)) == nil; i++ {
		}
		surveyed(t, n, "near_limit")
		tc.Must(t, n.Close())
		if _, err := kvhttp.Survey(t.Context(), n); !errors.Is(err, kv.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

func TestSurveyOfFailovers(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 3)
		surveyShows(t, surveyed(t, c.Node(0)), "Settled:true", `Events:\[\]`, "Copies:3")
		tc.Must(t, c.Node(0).HandOver(t.Context(), "n3"))
		surveyShows(t, surveyed(t, c.Node(0)).Events, "n1 handed over to n3 in")
		killed := time.Now()
		c.Kill(2)
		surveyShows(t, surveyed(t, c.Node(0), "dead_slots", "no_answer"),
			"Verdict:act Text:Reads and writes fail, because n3 is down. Serving:false",
			"Dead:16384")
		heir := c.Primary()
		took := time.Since(killed).Seconds()
		r := surveyed(t, c.Node(1-heir), "no_answer")
		surveyShows(t, r, "Serving:true InSync:false", "kvctl status -wait healthy")
		surveyShows(t, r.Events[0], "n3 died, "+kvtest.ID(heir)+" took over in")
		if got := r.Events[0].Seconds; got > took || got < took-0.1 {
			t.Errorf("the failover took %v s, and the event says %v", took, got)
		}
		c.Restart(2)
		surveyed(t, c.Node(2))
		c.CutCoordinator(heir, true)
		c.WaitStatus(2, "another leads", func(s kv.Status) bool {
			return s.Primary != kvtest.ID(heir)
		})
		c.CutCoordinator(heir, false)
		surveyShows(t, surveyed(t, c.Node(2)).Events, "dropped out.*n3 died")
	})
}

func TestSurveyOfAGroupThatNeedsAnOperator(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 3, kvtest.WithCoordinator(cluster.WithAutoFailover(false)),
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.MinInSync = 2 }))
		c.SetQuorum(false)
		surveyShows(t, surveyed(t, c.Node(1), "dead_slots"), "its primary n1 has no lease")
		c.SetQuorum(true)
		surveyed(t, c.Node(1))
		c.Kill(0)
		time.Sleep(5 * time.Second)
		surveyShows(t, surveyed(t, c.Node(1), "dead_slots", "no_answer"), "kvctl failover n2")
		_, err := c.Node(1).Failover(t.Context(), kv.FailoverOptions{})
		tc.Must(t, err)
		surveyShows(t, surveyed(t, c.Node(1), "no_answer"), "n2 took over from n1 by order")
		c.Network.Isolate("n3")
		_ = c.Node(1).Set(tc.Within(t, time.Minute), []byte("k"), nil) // n3 leaves the set
		surveyShows(t, surveyed(t, c.Node(1), "too_few_in_sync", "no_answer"), "ReadOnly:16384")
		c.Kill(1)
		surveyShows(t, surveyed(t, c.Node(2), "failover_waits", "no_answer"),
			`in sync \(n2\)`, "kvctl failover -force n3")
	})
}

func TestSurveyOfAGroupThatGrowsAndShrinks(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewCluster(t, 2,
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.SyncBytesPerSecond = 256 << 10 }))
		surveyShows(t, surveyed(t, c.Node(0), "unowned_slots"), "kvctl join n1 GROUP")
		p := tc.Primary(t, c, 0)
		surveyShows(t, surveyed(t, p, "no_replica"), "kvctl replicate NODE n1", "Text:forwards")
		tc.Fill(t, p, "k", 3000, 1000)
		tc.Must(t, c.Node(1).Replicate(t.Context(), "n1", kv.Async()))
		c.WaitStatus(1, "a part is there", func(s kv.Status) bool { return s.Sync.Percent > 10 })
		surveyShows(t, surveyed(t, p, "sync"), "Verdict:busy Text:Reads and writes work",
			"InSync:false Healthy", `Percent:\d\d[. ]`)
		surveyed(t, p)
		tc.Must(t, c.Node(1).Detach(t.Context()))
		surveyShows(t, surveyed(t, p, "left_group", "no_replica"), "kvctl replicate n2 n1")
		tc.Must(t, p.ReleaseSlots(t.Context(), cluster.Slots(7, 106)))
		surveyShows(t, surveyed(t, p, "unowned_slots", "left_group", "no_replica"),
			"Served:16284 ReadOnly:0 Dead:0 Unowned:100")
	})
}

func TestSurveyOfADiskThatFillsUp(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var used [2]atomic.Int64
		leave := func(i int, mib int64) { used[i].Store(1<<40 - mib<<20) }
		c := kvtest.NewGroup(t, 2, kvtest.OnDisk(), kvtest.WithOptions(func(i int, o *kv.Options) {
			tc.SetFree(o, func() (int64, error) { return 1<<40 - used[i].Load(), nil })
		}))
		n, ctx := c.Node(1), t.Context()
		tc.Fill(t, n, "k", 3, 10)
		tc.Must(t, n.Set(ctx, []byte("ttl"), nil, kv.TTL(20*time.Second)))
		leave(0, 900)
		surveyShows(t, surveyed(t, n, "disk_low"), "only 900 MiB", "Settled:true")
		leave(0, 400)
		surveyShows(t, surveyed(t, n, "disk_full"), "It refuses writes", "ReadOnly:16384")
		surveyShows(t, n.Set(ctx, []byte("k"), nil), "the disk of")
		tc.Must(t, n.Delete(ctx, tc.Key("k", 0)))

		// Neither a deletion nor an expiry may end the node when there is no room for it.
		leave(0, 50)
		time.Sleep(30 * time.Second)
		surveyShows(t, n.Delete(ctx, tc.Key("k", 1)), "even for deletions")
		if _, err := n.Get(ctx, []byte("ttl")); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("a read of the expired entry: %v", err)
		}
		surveyed(t, n, "disk_full")
		leave(0, 9000)
		c.WaitStatus(0, "the entry is removed", func(s kv.Status) bool { return s.Expired == 1 })
		// The replica would fail if its disk filled up before it has that deletion.
		c.WaitStatus(1, "the replica has it", func(s kv.Status) bool { return s.Keys == 2 })
		time.Sleep(time.Second)

		leave(1, 50)
		time.Sleep(2 * time.Second)
		surveyShows(t, surveyed(t, n, "disk_full"), "InSync:true Healthy:false")
		tc.Must(t, c.Node(0).Set(ctx, []byte("k"), nil))
		surveyShows(t, surveyed(t, n, "node_failed", "disk_full", "no_replica"), "kvctl reset n2")
	})
}

func TestSurveyOfManyNodesThatHang(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 2)
		var asked atomic.Int64
		for i := range 200 {
			id := cluster.NodeID(fmt.Sprint("x", i))
			end := c.Network.Node(id)
			defer end.Close()
			end.Handle("survey", func(s transport.Stream) {
				asked.Add(1)
				_, _ = s.Recv(t.Context())
			})
			_, err := c.Coordinator.Propose(t.Context(), cluster.Announce{Node: cluster.NodeInfo{
				ID: id, Addr: end.Addr(), Incarnation: 1, Store: cluster.NewStoreID()}})
			tc.Must(t, err)
		}
		tc.Settle(t, c)
		var pages sync.WaitGroup
		for range 50 {
			pages.Go(func() {
				r, err := kvhttp.Survey(tc.Within(t, 5*time.Second), c.Node(0))
				surveyShows(t, []any{r.Problems, r.InSync, err}, "and 194 more.* true <nil>")
			})
		}
		if pages.Wait(); asked.Load() > 400 {
			t.Errorf("%d questions", asked.Load())
		}
	})
}
