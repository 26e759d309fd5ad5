package browser

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

// These tests check that the status pages say what is true in states that last only for a while.
// The hosts run in virtual time, and the browser reads the page that they have sent in that state.

// reads shows a still in the browser, and checks what a reader sees, as matches does. With a name,
// it also audits the page.
func reads(t *testing.T, s still, name string, patterns ...string) context.Context {
	t.Helper()
	if s.ResponseRecorder == nil {
		t.Fatal("the hosts have never been in that state")
	}
	tab := visit(t, s, "/")
	holdStill(t, tab)
	text := strings.Join(strings.Fields(eval[string](t, tab, `document.body.innerText`)), " ")
	if !matches(text, patterns...) {
		t.Errorf("want %q, got %.2000s", patterns, text)
	}
	if name != "" {
		review(t, tab, name)
	}
	return tab
}

func withParts(parts ...kv.Part) kvtest.Option {
	return kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Parts = parts })
}

// spreading lets hosts split a small store.
var spreading = kvtest.WithHostOptions(func(_ int, o *kvhost.Options) {
	o.Spread, o.SplitFloor = true, 64<<10
})

// spreadHosts returns hosts in virtual time, each of which leads a group.
func spreadHosts(t *testing.T, count int) *kvtest.Hosts {
	c := kvtest.NewHosts(t, count, spreading)
	must(t, c.Node(0).Transact(t.Context(), func(tx *kv.Tx) error {
		for i := range 600 {
			tx.Set(fmt.Append(nil, "key/", i), make([]byte, 1<<10))
		}
		return nil
	}))
	for end := time.Now().Add(10 * time.Minute); len(c.Node(0).View().Groups) < count; {
		if time.Now().After(end) {
			t.Fatalf("the hosts do not spread: %v", c.Node(0).View())
		}
		synctest.Sleep(time.Second)
	}
	c.Settle()
	return c
}

// failingShare tries a write in each group, and returns the percentage of the slots whose groups
// take none.
func failingShare(ctx context.Context, n *kv.Node) int {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	var slots atomic.Int64
	var writes sync.WaitGroup
	for _, g := range n.View().Groups {
		key := []byte("probe")
		for i := 0; !g.Slots.IsEmpty() && !g.Slots.Has(cluster.KeySlot(key)); i++ {
			key = fmt.Append(nil, "probe/", i)
		}
		writes.Go(func() {
			if n.Set(ctx, key, nil) != nil {
				slots.Add(int64(g.Slots.Len()))
			}
		})
	}
	writes.Wait()
	return 100 * int(slots.Load()) / cluster.NumSlots
}

func TestThePageTellsAtOnceThatWritesFailForLackOfReplicas(t *testing.T) {
	var page still
	var share int
	kvtest.Bubble(t, func(t *testing.T) {
		c := spreadHosts(t, 4)
		status := kvhttp.Status(c.Node(0))
		c.Kill(3)
		synctest.Sleep(30 * time.Second)
		c.Kill(1)
		synctest.Sleep(5 * time.Second) // the failovers are over, and n2 is still in in-sync sets
		share = failingShare(t.Context(), c.Node(0))
		page = record(status, "/cluster")
	})
	reads(t, page, "",
		fmt.Sprintf("Reads work, but writes fail for about %d %% of the keys, because n2 and n4 "+
			"are down", share), "needs 1 more in sync")
}

func TestAnEmptiedHostThatRunsIsNotCalledDown(t *testing.T) {
	var page still
	kvtest.Bubble(t, func(t *testing.T) {
		c := spreadHosts(t, 3)
		status := kvhttp.Status(c.Node(2))
		c.Kill(1) // without a quorum, n1 cannot learn which further nodes it had
		c.LoseDisk(0)
		c.Start(0)
		synctest.Sleep(10 * time.Second)
		page = record(status, "/cluster")
	})
	tab := reads(t, page, "cluster-emptied-spread", `because n2 is down, and n1 is emptied\.`,
		"!n1 and n2 are down")
	holds(t, tab, `$("main").textContent.includes("although n1 is running")`) // behind a fold
}

func TestThePageOfACopyThatHasMovedSaysSo(t *testing.T) {
	_, before := standalone(t, "n1")
	_, after := standalone(t, "n2") // the same address, without that node
	p := new(projector).show(before)
	tab := visit(t, p, "/?node=n1")
	p.show(after)
	until(t, tab, `!lost.hidden && $("h1").innerText != "Reads and writes work."`)
	holds(t, tab, `$("h1").innerText == "This host no longer runs this copy."`,
		`document.title.startsWith("Not here: ")`, `$("#lost a")?.href == location.origin + "/"`)
	review(t, tab, "status-moved")
	p.show(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	until(t, tab, `$("h1").innerText == "This host does not answer."`)
	p.show(before)
	until(t, tab, `lost.hidden && $("h1").innerText == "Reads and writes work."`)
}

func TestPlainKeysHaveACardBesideTables(t *testing.T) {
	var without, with still
	kvtest.Bubble(t, func(t *testing.T) {
		n := kvtest.NewHosts(t, 1, withParts(users)).Node(0)
		status := kvhttp.Status(n)
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			return users.Put(tx, user{Email: "ann@example.com"})
		}))
		without = record(status, "/")
		must(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
			for i := range 450 { // before and behind the keys of tables
				tx.Set(fmt.Append(nil, "cart/", i), make([]byte, 1<<10))
				tx.Set(fmt.Append(nil, "session/", i), make([]byte, 1<<10))
			}
			return nil
		}))
		synctest.Sleep(2 * time.Minute)
		with = record(status, "/")
	})
	reads(t, without, "", "users 1 ", "!(?i)plain keys")
	reads(t, with, "status-plain-and-tables", "users 1 ",
		`(?i)Plain keys 900 keys, with about 9\d\d(\.\d)? KiB`)
}

// startArchived starts a lone host in virtual time.
func startArchived(t *testing.T, dir string, store kvarchive.Store) *kvhost.Host {
	h, err := kvhost.Start(t.Context(), kvhost.Options{Dir: dir, Log: slog.New(slog.DiscardHandler)},
		kvarchive.Part(store, kvarchive.Options{}))
	must(t, err)
	t.Cleanup(func() { _ = h.Close() })
	return h
}

// writeForMinutes gives an archive restore points of three minutes.
func writeForMinutes(t *testing.T, n *kv.Node) {
	for i := range 6 {
		must(t, n.Set(t.Context(), fmt.Append(nil, "key/", i), nil))
		synctest.Sleep(30 * time.Second)
	}
}

func archivedHost(t *testing.T, store kvarchive.Store) *kv.Node {
	n := startArchived(t, t.TempDir(), store).Node()
	writeForMinutes(t, n)
	return n
}

func TestAnArchiveThatHasLostAllShowsNoOldRestorePoint(t *testing.T) {
	const old = `(?i)Oldest restore point [3-9] min`
	var before, after, later still
	kvtest.Bubble(t, func(t *testing.T) {
		data, dir := t.TempDir(), t.TempDir()
		store := &hangingStore{Store: kvarchive.Dir(dir)}
		h := startArchived(t, data, store)
		writeForMinutes(t, h.Node())
		synctest.Sleep(20 * time.Second)
		before = record(kvhttp.Status(h.Node()), "/")
		must(t, h.Close())
		must(t, os.RemoveAll(dir))
		must(t, os.Mkdir(dir, 0o700))
		store.delay.Store(int64(5 * time.Second)) // so that the new full backup takes a while
		status := kvhttp.Status(startArchived(t, data, store).Node())
		for range 40 {
			synctest.Sleep(2 * time.Second)
			if after = record(status, "/"); strings.Contains(after.text(), "lost all") {
				break
			}
		}
		synctest.Sleep(90 * time.Second)
		later = record(status, "/")
	})
	reads(t, before, "", old)
	reads(t, after, "", "the backup cannot be relied on", "!"+old)
	reads(t, later, "", "the backup cannot be relied on", `(?i)Oldest restore point 1 min`)
}

func TestAnIdleStoreNoticesReadOnlyStorage(t *testing.T) {
	var page still
	kvtest.Bubble(t, func(t *testing.T) {
		store := &refusingStore{Store: kvarchive.Dir(t.TempDir())}
		status := kvhttp.Status(archivedHost(t, store))
		store.errno.Store(uintptr(syscall.EROFS))
		synctest.Sleep(90 * time.Second)
		page = record(status, "/")
	})
	reads(t, page, "", "Needs a look", "the backup fails", "read-only file system")
}

// hangingStore is a mount whose server can be away. Its writes then heed no context.
type hangingStore struct {
	kvarchive.Store
	back  atomic.Pointer[chan struct{}] // is closed when the server returns
	delay atomic.Int64                  // of each write
}

func (s *hangingStore) Put(ctx context.Context, name string, r io.Reader) error {
	if back := s.back.Load(); back != nil {
		<-*back
	}
	<-time.After(time.Duration(s.delay.Load()))
	return s.Store.Put(ctx, name, r)
}

func TestThePageAnswersOverAnArchiveWhoseStorageHangs(t *testing.T) {
	var early, late, mended still
	kvtest.Bubble(t, func(t *testing.T) {
		store := &hangingStore{Store: kvarchive.Dir(t.TempDir())}
		n := archivedHost(t, store)
		status := kvhttp.Status(n)
		look := func(after time.Duration) still {
			synctest.Sleep(after)
			began := time.Now()
			page := record(status, "/")
			if took := time.Since(began); took > time.Second {
				t.Errorf("the page has taken %v", took)
			}
			return page
		}
		back := make(chan struct{})
		store.back.Store(&back)
		must(t, n.Set(t.Context(), []byte("unsaved"), nil))
		early = look(40 * time.Second)
		late = look(time.Minute)
		close(back)
		mended = look(time.Minute)
	})
	reads(t, early, "", `the last good one is (4|5)\d s old`)
	reads(t, late, "status-archive-hangs", "Needs a look", `but the backup fails\.`, "hangs",
		"the last good one is 1 min")
	reads(t, mended, "", "All right", `the last good one is \d+ s old`)
}

func TestALoneHostRaisesNoAlarmWhileItStarts(t *testing.T) {
	var first, worst still
	kvtest.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		for range 2 { // the second is a restart
			h, err := kvhost.Open(t.Context(), kvhost.Recommended(kvhost.Options{Dir: dir}))
			must(t, err)
			status := kvhttp.Status(h.Node())
			for range 100 {
				page := record(status, "/")
				if first.ResponseRecorder == nil {
					first, worst = page, page
				}
				if matches(page.text(), "Act now|Needs a look") {
					worst = page
				}
				synctest.Sleep(20 * time.Millisecond)
			}
			must(t, h.Close())
		}
	})
	reads(t, first, "status-lone-starts", "At work", `n1 is starting\.`)
	reads(t, worst, "", "!Act now|Needs a look|two processes")
}
