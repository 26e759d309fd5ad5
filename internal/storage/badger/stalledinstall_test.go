//go:build heavy

package badger

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// An install takes longer than Install waits for a disk that has stalled. It happens or it does
// not, whatever its caller does next. What the store holds then can be opened again.
func TestStalledInstall(t *testing.T) {
	testkit.Slow(t)
	for _, c := range []struct {
		name    string
		full    bool
		step    string // is slow
		before  bool   // the disk stalled before, and works again since a Reset
		happens bool
	}{
		{
			name: "after a stall that is over", full: true, step: "flushed",
			before: true, happens: true,
		},
		{name: "before it is decided", full: true, step: "flushed"},
		{name: "when it is decided", full: true, step: "switch: before", happens: true},
		{name: "over the base, before it is decided", step: "flushed"},
		{name: "over the base, when it is decided", step: "install: decided", happens: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var slow atomic.Bool
				o := Options{Dir: t.TempDir(), Node: "node", MinFree: -1}
				o.Hooks.Step = func(step string) error {
					if step == c.step && slow.CompareAndSwap(true, false) {
						time.Sleep(15 * time.Second)
					}
					return nil
				}
				e, err := openCheap(t.Context(), o)
				check(t, err)
				s := script{seed: 4, keys: 50}
				s.fill(t, e, stepsHistory(t, 1), stepsOld)
				stall := func() {
					l := guard.Logger{Logger: e.log, Stalls: e.stalls}
					l.Errorf("error flushing memtable to disk: %v, retrying",
						errors.New("too many open files"))
				}
				if c.before {
					stall()
					check(t, e.Reset())
				}
				st := s.stage(t, e, stepsHistory(t, 1), c.full, false)
				slow.Store(true)
				ended := make(chan error, 1)
				go func() { ended <- st.Install(stepsNew) }()
				time.Sleep(time.Second)
				if !c.before {
					stall()
				}
				err = <-ended
				st.Drop()
				time.Sleep(time.Minute)
				if happened := e.Base().LSN == stepsNew; happened != c.happens {
					t.Errorf("the base is at %d after %v", e.Base().LSN, err)
				}
				lsn := e.Base().LSN
				if e.queue.Err() == nil { // what is acknowledged from now on must be there later
					lsn++
					check(t, s.apply(e, lsn))
					check(t, e.Flush(t.Context()))
				}
				_ = e.Close()
				e, err = openCheap(t.Context(), o)
				if err != nil {
					t.Fatalf("open again: %v", err)
				}
				if at := e.Base().LSN; at != lsn {
					t.Errorf("opened again, it is at %d, want %d", at, lsn)
				}
				check(t, e.Close())
			})
		})
	}
}
