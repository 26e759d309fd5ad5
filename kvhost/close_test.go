//go:build heavy

package kvhost_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/private"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

func wantGivenUp(t *testing.T, closeIt func() error, within time.Duration) {
	t.Helper()
	began := time.Now()
	err := closeIt()
	if took := time.Since(began); took > within || !errors.Is(err, kv.ErrStorage) ||
		!errors.Is(err, kv.ErrDisk) || !strings.Contains(err.Error(), "stays locked") {
		t.Errorf("after %v, Close returns %v", took, err)
	}
}

// The bubble ends only if the goroutines that were left behind do.
func TestCloseGivesUpOnAHungDisk(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		hung := c.Primary([]byte("n"))
		c.HangDisk(hung)
		_ = c.Node(hung).Set(tc.Within(t, time.Millisecond), []byte("k"), nil)
		wantGivenUp(t, c.Host(hung).Close, 30*time.Second)
		if _, err := c.Node(hung).Get(t.Context(), []byte("n")); !errors.Is(err, kv.ErrClosed) {
			t.Errorf("a read after Close: %v", err)
		}
		addOne(t, c.Node((hung+1)%3), 1)
	})
}

// The driver may wait for the disk in any step. Here it does so just before it would close.
func TestCloseReleasesTheLeaseOfAStuckDriver(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		var hung atomic.Int64
		hung.Store(-1)
		healed := make(chan struct{})
		defer close(healed)
		c := kvtest.NewHosts(t, 3, kvtest.WithHostOptions(func(i int, o *kvhost.Options) {
			private.Of(&o.Node).Node.Event = func(_ replica.Machine, e replica.Event) {
				if e.Kind == replica.Close && hung.Load() == int64(i) {
					<-healed
				}
			}
		}))
		time.Sleep(15 * time.Second) // the engine has flushed all, so the disk shows no more steps
		p := c.Primary([]byte("n"))
		hung.Store(int64(p))
		n, closed := c.Node(p), make(chan struct{})
		go func() {
			defer close(closed)
			wantGivenUp(t, n.Close, 11*time.Second)
		}()
		time.Sleep(c.Host(p).Coordinator().Lease() * 3 / 5) // before it would run out
		if n.Status().CanWrite || c.Primary([]byte("n")) == p {
			t.Error("the node keeps its lease")
		}
		select {
		case <-closed:
			t.Error("no other node took over before Close gave up")
		default:
		}
		<-closed
		if _, err := n.Get(t.Context(), []byte("n")); !errors.Is(err, kv.ErrClosed) {
			t.Errorf("a read after Close: %v", err)
		}
	})
}

// The lease of a standalone node lasts an hour, and Close must not wait for it.
func TestCloseOfAStandaloneNodeGivesUp(t *testing.T) {
	for _, stuck := range []string{"driver", "flush"} {
		t.Run(stuck, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				o := kv.Options{Dir: t.TempDir()}
				fs := hangingFS{hangs: new(atomic.Bool), healed: make(chan struct{})}
				private.Of(&o).Disk.FS = fs
				private.Of(&o).Node.Event = func(_ replica.Machine, e replica.Event) {
					if e.Kind == replica.Close && stuck == "driver" {
						<-fs.healed
					}
				}
				n, err := kv.Open(t.Context(), o)
				tc.Must(t, err)
				time.Sleep(15 * time.Second) // until the engine has flushed all
				fs.hangs.Store(true)
				wantGivenUp(t, n.Close, 12*time.Second)
				close(fs.healed)
				wait.ForGivenUp(n.Close())
			})
		})
	}
}

// hangingFS flushes nothing once hangs is set, until healed is closed.
type hangingFS struct {
	disk.OS
	hangs  *atomic.Bool
	healed chan struct{}
}

func (f hangingFS) Sync(string) error {
	if f.hangs.Load() {
		<-f.healed
	}
	return nil
}

// slowFS takes 8 s for each flush while slow is set.
type slowFS struct {
	disk.OS
	slow *atomic.Bool
}

func (f slowFS) Sync(string) error {
	if f.slow.Load() {
		time.Sleep(8 * time.Second)
	}
	return nil
}

func TestCloseWaitsForASlowDisk(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		o, fs := kv.Options{Dir: t.TempDir()}, slowFS{slow: new(atomic.Bool)}
		private.Of(&o).Disk.FS = fs
		n, err := kv.Open(t.Context(), o)
		tc.Must(t, err)
		fs.slow.Store(true)
		began := time.Now()
		if err := n.Close(); err != nil || time.Since(began) < 20*time.Second {
			t.Errorf("after %v, Close returns %v", time.Since(began), err)
		}
	})
}
