//go:build heavy

package kvctl

import (
	"context"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kvctl/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvage"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/kvtest"
)

func (d *desk) archive(n *kv.Node) (stop func()) {
	ctx, cancel := context.WithCancel(d.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = kvarchive.Run(ctx, n, kvarchive.Dir("archive"), kvarchive.Options{}) })
	stop = func() { cancel(); running.Wait() }
	d.Cleanup(stop)
	return stop
}

func TestRestoreToAMoment(t *testing.T) {
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		n := c.Node(0)
		d.kvctl("moments archive", 1, "archive")
		d.kvctl("moments .", 1, "no archive")
		time.Sleep(time.Until(time.Date(2000, 1, 1, 0, 0, 45, 0, time.UTC)))
		stop := d.archive(n)
		for _, key := range []string{"a", "b", "c"} {
			time.Sleep(time.Second)
			d.set(n, key)
			time.Sleep(9 * time.Second)
		}
		time.Sleep(7 * time.Second)
		d.kvctl("status", 4, "Archive: the last good backup is 7s old")
		stop()
		d.kvctl("moments archive", 0, "cuts: 4", "first: 2000-01-01T00:00:45.000Z",
			"last: 2000-01-01T00:01:15.000Z", "longest gap: 10s")
		timeline := strings.Fields(d.kvctl("moments -all archive", 0))[1]

		d.kvctl("reset n1 -yes", 0)
		const restore = "restore -to n1 -yes archive "
		d.kvctl(strings.TrimSpace(restore), 2, "give -at")
		d.kvctl(restore+"-at 2000-01-01T00:01", 2, "zone")
		d.kvctl(restore+"-at 2000-01-01T00:00Z", 1, "the first cut is of 2000-01-01T00:00:45")
		d.kvctl(restore+"-at latest -timeline other", 1, "no cut")
		fulls := d.glob("archive/data/*/*_full", 1)
		d.flip(fulls[0])
		d.kvctl(restore+"-at 2000-01-01T00:01Z", 1, "_full", "bad backup")
		d.kvctl("verify archive", 1, "_full")
		d.flip(fulls[0])
		d.kvctl("verify archive", 0, "00:01:15.000Z", "intact and complete")
		d.kvctl(restore+"-at 2000-01-01T01:01+01:00 -timeline "+timeline, 0, "00:00:55.000Z")
		d.reads(n, "a", nil)
		d.reads(n, "b", kv.ErrNotFound)

		// The restored node goes on in the same directory.
		defer d.archive(n)()
		time.Sleep(15 * time.Second)
		if text := d.kvctl("moments archive", 0); strings.Count(text, "Timeline") != 2 {
			d.Errorf("want two timelines:\n%s", text)
		}
		// The first timeline has later cuts than the restored one, and the restore explains that.
		if text := d.kvctl("status", 4, "last good backup"); strings.Contains(text, "timeline") {
			d.Errorf("the status has a problem about timelines:\n%s", text)
		}
		d.kvctl("verify -at latest archive", 0, "intact")
		d.must(os.Remove(fulls[0]))
		d.kvctl(restore+"-at 2000-01-01T00:01:15Z", 1, "is missing")
	})
}

func TestEncryptedArchiveAndAnOldCut(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		n := c.Node(0)
		cipher, err := kvage.New(kvage.Keys{Public: d.kvctl("keygen key", 0)})
		d.must(err)
		d.set(n, "a")
		ctx, cancel := context.WithTimeout(d.Context(), 15*time.Second)
		defer cancel()
		_ = kvarchive.Run(ctx, n, kvarchive.Dir("archive"), kvarchive.Options{Cipher: cipher})
		time.Sleep(20 * time.Minute)
		d.kvctl("verify archive", 0, "intact", "give -decrypt")
		d.kvctl("verify -decrypt key archive", 0, "intact")
		const restore = "restore -standalone -dir data -at 2000-01-01T00:19Z archive"
		d.kvctl(restore, 1, "-decrypt FILE")
		d.kvctl(restore+" -decrypt key", 1, "nothing of the 19m", "full files have 1 keys")
		d.kvctl(restore+" -decrypt key -yes", 1, "plain text")
		d.kvctl(restore+" -decrypt key -yes -unencrypted", 0, "has the data")
	})
}

func TestStatusShowsAnArchiveWithoutACut(t *testing.T) {
	text := cluster.StatusText(kvhttp.ClusterReport{
		Archive: &report.ArchiveReport{AgeSeconds: 61, Holder: "n2", Failure: "no space"}})
	if !strings.Contains(text,
		"no backup in 1m1s\n  The last attempt, by n2, has failed: no space") {
		t.Error(text)
	}
}

// A host has started on an empty disk. The operator follows the advice of kvctl.
func TestRestoreOfATimelineThatIsAhead(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	kvtest.Bubble(t, func(t *testing.T) {
		d := newDesk(t)
		// run starts a lone host with the archive, and stops it after f and some cuts.
		run := func(dir string, f func(*kv.Node)) {
			h, err := kvhost.Start(t.Context(), kvhost.Options{Dir: dir})
			d.must(err)
			defer h.Close()
			defer d.archive(h.Node())()
			d.serve("n1", deskAdmin(h.Node()))
			time.Sleep(30 * time.Second)
			f(h.Node())
			time.Sleep(30 * time.Second)
		}
		run("first", func(n *kv.Node) { d.set(n, "a") })
		timeline := strings.Fields(d.kvctl("moments -all archive", 0))[1]
		run("empty", func(*kv.Node) { d.kvctl("status", 4, "has writes that", timeline) })

		const restore = "restore -standalone -dir restored -yes -at latest archive"
		d.kvctl(restore, 1, "give -timeline", timeline)
		d.kvctl(restore+" -timeline "+timeline, 0, "has the data")
		run("restored", func(n *kv.Node) {
			d.reads(n, "a", nil)
			d.kvctl("status", 0, "last good backup")
			d.kvctl("verify -at latest archive", 0, "intact")
		})
	})
}
