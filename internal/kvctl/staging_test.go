//go:build heavy

package kvctl

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// mailHost is a host with workers for a queue of the original, and for one that comes later.
type mailHost struct {
	*kvhost.Host
	sent atomic.Int32
}

var (
	oldMails = kvqueue.New[string]("mails", kvqueue.Options{})
	newMails = kvqueue.New[string]("later", kvqueue.Options{})
)

// startMailHost starts the only peer of a cluster, or a single host if the cluster has no name.
func (d *desk) startMailHost(name, dir string, works bool) *mailHost {
	m := new(mailHost)
	o := kvhost.Options{Dir: dir, Log: slog.New(slog.DiscardHandler)}
	if name != "" {
		link, err := transport.NewNetwork().Listen(
			transport.MemoryOptions{NodeID: "n1", ClusterID: name, Addr: "127.0.0.1:7001"})
		d.must(err)
		d.Cleanup(func() { link.Close() })
		o.Cluster, o.ID, o.Peers, o.Transport = name, "n1", []string{"n1=127.0.0.1:7001"}, link
	}
	send := func(context.Context, *kv.Node, *kvqueue.Job[string]) error {
		m.sent.Add(1)
		return nil
	}
	if works {
		o.Parts = []kv.Part{kvqueue.Worker(oldMails, 1, send), kvqueue.Worker(newMails, 1, send)}
	}
	var err error
	m.Host, err = kvhost.Start(d.Context(), o)
	d.must(err)
	d.Cleanup(func() { m.Close() })
	d.serve("n1", deskAdmin(m.Node()))
	return m
}

func (d *desk) putMail(m *mailHost, q *kvqueue.Queue[string]) {
	d.must(m.Node().Transact(d.Context(), func(tx *kv.Tx) error { return q.Put(tx, "ann") }))
}

func TestACopyRunsNoJobsUntilTheyAreResumed(t *testing.T) {
	testkit.Slow(t)
	const asPeer = " -id n1 -peers n1=127.0.0.1:7001 -dir copy backup"
	for _, c := range []struct {
		name, cluster, restore, answer string
		paused                         bool
	}{
		{"another name", "staging", "restore -cluster staging" + asPeer, "", true},
		{"its own name", "orders", "restore" + asPeer, "", false},
		{"standalone", "", "restore -standalone -dir copy backup", "", true},
		{"standalone with yes", "", "restore -standalone -dir copy backup", "yes", false},
		{"standalone with -yes", "", "restore -standalone -yes -dir copy backup", "", false},
		{"a copied directory", "orders", "", "", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			kvtest.Bubble(t, func(t *testing.T) {
				d := newDesk(t)
				original := d.startMailHost("orders", "original", false)
				d.putMail(original, oldMails)
				d.kvctl("backup backup", 0)
				d.must(original.Close())
				if c.restore == "" {
					d.must(dircopy.Copy("original", "copy"))
					d.must(os.WriteFile("copy/PAUSE-JOBS", nil, 0o600))
				} else if said := d.typing(strings.NewReader(c.answer), c.restore, 0); c.paused !=
					strings.Contains(said, "All jobs are paused") {
					t.Error("kvctl says the wrong thing about the jobs")
				}

				m := d.startMailHost(c.cluster, "copy", true)
				d.putMail(m, newMails)
				if c.paused {
					synctest.Sleep(2 * time.Minute)
					d.must(m.Close())
					sent := m.sent.Load()
					m = d.startMailHost(c.cluster, "copy", true)
					synctest.Sleep(time.Minute)
					if sent+m.sent.Load() > 0 {
						t.Fatal("the copy has sent a mail")
					}
					d.says("status", "All jobs are paused", "kvctl jobs resume -all")
					d.kvctl("jobs resume mails", 1, "jobs resume -all")
					d.kvctl("jobs resume -all", 0)
				}
				synctest.Sleep(5 * time.Second)
				if got := m.sent.Load(); got != 2 {
					t.Errorf("%d mails were sent, want 2", got)
				}
				if _, err := os.Stat("copy/PAUSE-JOBS"); err == nil {
					t.Error("the next start would pause the jobs again")
				}
			})
		})
	}
}

// says runs a command, and checks words of its output whatever its exit status is.
func (d *desk) says(line string, words ...string) {
	d.Helper()
	var out strings.Builder
	runLine(d.Context(), d.console(strings.NewReader(""), &out, &out), strings.Fields(line))
	for _, w := range words {
		if !strings.Contains(out.String(), w) {
			d.Errorf("%q is missing in:\n%s", w, &out)
		}
	}
}

func TestEncryptedDataBecomesPlainTextOnlyWithConsent(t *testing.T) {
	t.Chdir(t.TempDir())
	kvtest.Bubble(t, func(t *testing.T) {
		d, key := newDesk(t), bytes.Repeat([]byte("k"), 32)
		var log bytes.Buffer
		n, err := kv.Open(t.Context(), kv.Options{Dir: "data", EncryptionKey: key,
			Logger: kv.SlogLogger(slog.New(slog.NewTextHandler(&log,
				&slog.HandlerOptions{Level: slog.LevelWarn})))})
		d.must(err)
		defer n.Close()
		d.serve("one", deskAdmin(n))
		d.kvctl("backup -encrypt "+strings.TrimSpace(d.kvctl("keygen key", 0))+" sealed", 0)
		for _, to := range []string{"-standalone", "-cluster c -id n1 -peers n1=127.0.0.1:7001"} {
			d.kvctl("restore -yes -decrypt key -dir restored "+to+" sealed", 1, "plain text")
		}
		d.glob("restored", 0)
		d.kvctl("restore -yes -decrypt key -dir restored -standalone -unencrypted sealed", 0)

		if err := kv.BackupDir(t.Context(), n, "first"); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("without consent: %v", err)
		}
		d.must(kv.BackupDir(t.Context(), n, "first", kv.Unencrypted()))
		d.must(kv.BackupDir(t.Context(), n, "second", kv.BuildOn("first")))
		d.must(n.Close())
		if got := strings.Count(log.String(), "anybody can read"); got != 1 {
			t.Errorf("got %d warnings, want one for the series that goes on", got)
		}
	})
}
