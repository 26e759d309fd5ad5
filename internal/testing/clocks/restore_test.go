//go:build heavy

package clocks

import (
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

// A cluster whose clock is ahead is restored on a machine with the right time. The latest cut is
// then one of the restored cluster, unless the first one still writes to the archive.
func TestLatestCutAfterARestore(t *testing.T) {
	for _, lost := range []bool{true, false} {
		kvtest.Bubble(t, func(t *testing.T) {
			ctx, store, latest := t.Context(), kvarchive.Dir(t.TempDir()), time.Now().Add(50*year)
			write := func(c *kvtest.Hosts) {
				must(t, c.Node(0).Set(ctx, []byte("k"), []byte(time.Now().String())))
				time.Sleep(2 * time.Second)
			}
			fast := kvtest.NewHosts(t, 1)
			shiftAll(t, fast, 8*time.Hour)
			archive(fast.Node(0), store)
			write(fast)
			if lost {
				fast.Kill(0)
			}
			old, err := kvarchive.Find(ctx, store, latest, "")
			must(t, err)
			content, err := kvarchive.Describe(ctx, store, old)
			must(t, err)
			restored := kvtest.NewHosts(t, 1, kvtest.WithHostOptions(func(_ int, o *kvhost.Options) {
				must(t, kvhost.Restore(ctx, *o, kvhost.GroupBackup{Name: content.Groups[0].Name,
					Files: content.Open(ctx, store, nil)[0]}))
			}))
			archive(restored.Node(0), store)
			await(t, time.Minute, func() error { // the lock of the first cluster has to expire
				if write(restored); time.Since(restored.Node(0).Status().Archive.LastCut).Abs() > time.Hour {
					return errors.New("the restored cluster has made no cut")
				}
				return nil
			})
			if !lost {
				write(fast)
			}

			m, err := kvarchive.Find(ctx, store, latest, "")
			if lost && (err != nil || m.Timeline == old.Timeline) {
				t.Errorf("got the timeline %q and %v, want that of the restored cluster", m.Timeline, err)
			} else if !lost && !errors.Is(err, kvarchive.ErrAmbiguous) {
				t.Errorf("while both clusters run: got %v, want ErrAmbiguous", err)
			}
		})
	}
}
