package browser

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/replica"
)

// play brings real nodes into every state of both pages, and checks what the pages say.
func play(t *testing.T) album {
	a := album{}
	scene(t, "alone", func(t *testing.T) { alone(t, a) })
	scene(t, "first", func(t *testing.T) { first(t, a) })
	scene(t, "syncs", func(t *testing.T) { syncs(t, a) })
	scene(t, "manual", func(t *testing.T) { manual(t, a) })
	scene(t, "voters", func(t *testing.T) { voters(t, a) })
	scene(t, "disk", func(t *testing.T) { disk(t, a) })
	scene(t, "large", func(t *testing.T) { large(t, a) })
	scene(t, "jobs", func(t *testing.T) { jobs(t, a) })
	t.Run("hosts", func(t *testing.T) { hosts(t, a) })
	return a
}

func scene(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

func alone(t *testing.T, a album) {
	n, h := standalone(t, "n1")
	a.keep(t, "status-standalone", h, "All right", "standalone")
	a.keep(t, "cluster-standalone", h, "All right", "1 of 1")
	must(t, n.Close())
	time.Sleep(59*time.Minute + 58*time.Second) // the longest text of a time
	a.keep(t, "status-closed", h, "Act now", "59 min 58 s ago")
	a.keep(t, "cluster-unavailable", h, "cannot ask")
}

// first is the first node of a cluster whose writes need two.
func first(t *testing.T, a album) {
	s := newStage(t, a)
	s.adjust = func(o *kv.Options) {
		o.MinInSync = 2
		testcluster.Hooks(o).Node.Event = func(_ replica.Machine, e replica.Event) {
			if e.Kind == replica.Opened {
				time.Sleep(time.Second)
			}
		}
	}
	n1 := s.start("n1")
	s.keep("status-opening", n1, "is opening its store", "State Opening")
	s.group("orders", cluster.AllSlots(), n1)
	s.keep("status-too-few", n1, "Act now", "need 2 members", "Writes refused")
	s.keep("cluster-read-only", n1, "Act now", "16,384 read-only")
}

// syncs takes a replica through each phase of a first sync and of a later one.
func syncs(t *testing.T, a album) {
	s := newStage(t, a)
	var broken atomic.Bool
	s.adjust = func(o *kv.Options) {
		o.SyncBytesPerSecond, o.LogBytes = 512<<10, 1<<20
		testcluster.SetStep(o, func(step string) error {
			if step == "answered" || step == "caughtup" || step == "install" {
				time.Sleep(600 * time.Millisecond)
			}
			if step == "answered" && broken.Load() {
				return net.ErrClosed
			}
			return nil
		})
	}
	n1, n2 := s.start("n1"), s.start("n2")
	s.keep("status-new", n1, "kvctl join n1")
	s.keep("cluster-new", n1, "Act now", "16,384 in no group")
	s.group("orders", cluster.AllSlots(), n1)
	testcluster.Fill(t, n1.Node, "order", 500, 8<<10)
	s.keep("status-no-replica", n1, "Needs a look", "kvctl replicate NODE n1")
	s.keep("status-forwarding", n2, "Needs a look", "It forwards requests")

	must(t, n2.Replicate(s.ctx, "n1", kv.Async()))
	s.keep("status-connecting", n2, "State Joining / Connecting")
	s.keep("status-syncing", n2, "At work", `from n1: [3-6]\d %`)
	s.keep("status-first-copy", n1, "At work", "first copy to n2", `n2 no up has copied \d+ %`)
	s.keep("cluster-syncing", n1, "At work", `Work in progress n2 .* \d+ %`)
	s.never("cluster-syncing", `\d records?`)
	for _, phase := range []string{"CatchingUp", "Installing"} {
		s.keep("status-joining-"+phase, n2, "State Joining / "+phase)
	}
	s.keep("status-following", n2, "All right", "has caught up")

	s.net.Isolate("n2")
	testcluster.Fill(t, n1.Node, "later", 300, 8<<10)
	s.keep("status-replica-away", n1, "no replica is in sync")
	s.net.Heal()
	for _, phase := range []string{"Connecting", "Receiving", "CatchingUp", "Installing"} {
		s.keep("status-resyncing-"+phase, n2, "State Resyncing / "+phase)
	}

	broken.Store(true)
	n3 := s.start("n3")
	must(t, n3.Replicate(s.ctx, "n1", kv.Async()))
	s.keep("status-waiting", n3, "State Joining / Waiting")
}

// manual is a group in which an operator changes the primary.
func manual(t *testing.T, a album) {
	s := newStage(t, a)
	s.adjust = func(o *kv.Options) {
		testcluster.Hooks(o).Node.Event = func(m replica.Machine, _ replica.Event) {
			if m.State == replica.Draining { // it must outlast the survey of a page
				time.Sleep(400 * time.Millisecond)
			}
		}
	}
	n1, n2 := s.start("n1"), s.start("n2")
	s.group("orders", cluster.AllSlots(), n2, n1)
	testcluster.Fill(t, n2.Node, "order", 200, 1<<10)
	done := make(chan error, 1)
	go func() { done <- n2.HandOver(s.ctx, "n1") }()
	s.keep("status-draining", n2, "State Draining")
	must(t, <-done)
	s.keep("cluster-handover", n1, "All right", "n2 handed over to n1")

	time.Sleep(75 * time.Second)
	n1.kill()
	time.Sleep(8 * time.Second)
	s.keep("status-stale", n2, "State Stale", "kvctl failover n2", "Last error of the sync")
	s.keep("cluster-dead", n2, "Act now", "16,384 dead", "kvctl failover n2")
	_, err := n2.Failover(s.ctx, kv.FailoverOptions{})
	must(t, err)
	s.keep("status-new-primary", n2, "State Primary")
	s.never("status-new-primary", "Last error of the sync")
}

// voters is a cluster on Raft that loses a primary, then its quorum, and then two disks.
func voters(t *testing.T, a album) {
	s := newStage(t, a, "n1", "n2", "n3")
	n1, n2, n3 := s.start("n1"), s.start("n2"), s.start("n3")
	n4, n5, n6 := s.start("n4"), s.start("n5"), s.start("n6")
	s.group("orders", cluster.Slots(0, 8191), n3, n1, n5)
	s.group("carts", cluster.Slots(8192, 16383), n4, n2, n6)
	testcluster.Fill(t, n3.Node, "order", 300, 4<<10)
	time.Sleep(3 * time.Second)
	s.keep("cluster-two-groups", n1, "All right", "3 of 3 leader: n")
	s.keep("status-idle", n3, "All right", "3 of 3 vote")

	n3.kill()
	time.Sleep(12 * time.Second)
	s.keep("cluster-two-groups-failover", n1, "Needs a look", `n3 died, n\d took over in \d`)
	n2.kill()
	s.keep("status-fenced", n4, "Act now", "no quorum", "State Fenced")
	s.keep("status-two-groups-no-quorum", n6, "Act now", "no quorum")
	s.keep("cluster-two-groups-no-quorum", n1, "Act now", "No leader", "16,384 dead")
	s.start("n2")
	s.start("n3")
	s.keep("status-majority-lost", n1, "Act now", "lost its majority")
	s.keep("cluster-majority-lost", n1, "kvctl recover", "lost its disk")
}

// disk is a replica on disk that is forgotten, comes back, and runs out of space.
func disk(t *testing.T, a album) {
	s, dir := newStage(t, a), t.TempDir()
	n1 := s.start("n1")
	var free atomic.Int64
	free.Store(80 << 30)
	s.adjust = func(o *kv.Options) {
		o.Dir = dir
		testcluster.SetFree(o, func() (int64, error) { return free.Load(), nil })
	}
	n2 := s.start("n2")
	s.group("orders", cluster.AllSlots(), n1, n2)
	testcluster.Fill(t, n1.Node, "order", 10, 1<<10)
	n2.kill()
	time.Sleep(10 * time.Second)
	must(t, n1.Forget(s.ctx, "n2"))
	n2 = s.start("n2")
	s.keep("status-forgotten", n2, "Needs a look", "was forgotten", "kvctl replicate n2 n1")
	must(t, n2.Replicate(s.ctx, "n1"))

	free.Store(209129472)
	s.keep("status-disk-full", n2, "Act now", "199 MiB")
	s.keep("cluster-disk-full", n1, "Act now", "199 MiB free")
	free.Store(20 << 20)
	time.Sleep(5 * time.Second)
	testcluster.Fill(t, n1.Node, "later", 10, 1<<10)
	s.keep("status-failed", n2, "State Failed", "kvctl reset n2")
	s.keep("cluster-failed", n1, "Act now", "failed")
	s.never("status-failed", ` \d{7,10} `)
	s.never("cluster-failed", ` \d{7,10} `)
}

// large is a cluster of 50 with long names, in which some have died.
func large(t *testing.T, a album) {
	s := newStage(t, a)
	var all []*process
	for i := range 48 {
		all = append(all, s.start(fmt.Sprint("checkout-sessions-production-eu-central-1-kv-", i)))
	}
	long := s.start(strings.Repeat("w", 120))
	s.start("שרת-1")
	for i := range cluster.Slot(16) {
		s.group(fmt.Sprint("checkout_sessions_of_customers_", i), cluster.Slots(i<<10, i<<10+1023),
			all[3*i], all[3*i+1], all[3*i+2])
	}
	must(t, long.Replicate(s.ctx, all[0].id))
	s.keep("cluster-large", all[1], "All right", "50 of 50")
	for _, i := range []int{0, 7, 8, 21, 31, 39, 40, 41, 45} {
		all[i].kill()
	}
	s.keep("cluster-large-broken", all[1], "41 of 50", "4,096 dead")
	s.keep("status-large", all[1], "State Stale")
}

// hosts is a cluster of kvhost over TCP, in real time, that splits its group. The hosts use one
// port at several loopback addresses. The test holds it at another, so that nobody else gets it.
func hosts(t *testing.T, a album) {
	held, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = held.Close() })
	addr := func(i int) string {
		return fmt.Sprintf("127.0.8.%d:%d", i+1, held.Addr().(*net.TCPAddr).Port)
	}
	ctx := testcluster.Within(t, 5*time.Minute)
	var all []*kvhost.Host
	for _, id := range []string{"a", "b", "c"} {
		h, err := kvhost.Open(ctx, kvhost.Options{Cluster: "shop", ID: id, Dir: t.TempDir(),
			Peers: []string{"a=" + addr(0), "b=" + addr(1), "c=" + addr(2)}, Zone: "eu-1" + id,
			SplitFloor: 64 << 10, Node: kv.Options{StatusURL: "http://" + id + ".invalid/status/",
				SyncBytesPerSecond: 128 << 10, Patience: time.Minute}})
		must(t, err)
		t.Cleanup(func() { _ = h.Close() })
		all = append(all, h)
	}
	page := kvhttp.Status(all[0].Node())
	a.keep(t, "cluster-growing", page, "3 of 3 in sync", "3 hosts")
	// On a busy machine a primary may lose its lease at any time.
	insist := func(do func() error) {
		for err := do(); err != nil; err = do() {
			if ctx.Err() != nil {
				t.Fatal(err)
			}
		}
	}
	for i := range 100 {
		insist(func() error {
			return all[0].Node().Set(ctx, testcluster.Key("order", i), make([]byte, 16<<10))
		})
	}
	insist(func() error { return all[0].SetSpread(ctx, true) })
	a.keep(t, "cluster-growing", page, `#\d+ (syncing [2-9]\d|in sync)`)
	a.keep(t, "status-sibling", anySibling(all), `Node [abc]#\d`)
}

// anySibling asks the first node of a host for the page of its second one, if a host has two.
func anySibling(all []*kvhost.Host) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		for _, h := range all {
			if nodes := h.Nodes(); len(nodes) > 1 {
				r.URL.RawQuery = "node=" + url.QueryEscape(nodes[1].Status().ID)
				kvhttp.Status(h.Node()).ServeHTTP(w, r)
				return
			}
		}
	}
}
