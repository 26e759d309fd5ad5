//go:build heavy

package txnsim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// captureCounter counts the open captures of snapshots, and can delay the next snapshot.
type captureCounter struct {
	storage.Snapshotter
	open  atomic.Int64
	delay atomic.Pointer[func()]
}

type countedCapture struct {
	storage.Capture
	open *atomic.Int64
}

func (e *captureCounter) Snapshot(above cluster.LSN) (storage.Base, []storage.Capture, error) {
	if delay := e.delay.Swap(nil); delay != nil {
		(*delay)()
	}
	base, captures, err := e.Snapshotter.Snapshot(above)
	for i, c := range captures {
		e.open.Add(1)
		captures[i] = countedCapture{c, &e.open}
	}
	return base, captures, err
}

func (c countedCapture) Close() { c.open.Add(-1); c.Capture.Close() }

// onCountingStage is onStage with engines that count. In the end no capture may be open.
func onCountingStage(t *testing.T, f func(*stage, *[caller + 1]captureCounter)) {
	var engines [caller + 1]captureCounter
	onStage(t, func(s *stage) {
		f(s, &engines)
		wantCaptures(s, &engines, false, home, away)
	}, kvtest.WithOptions(func(i int, o *kv.Options) {
		testcluster.Hooks(o).Engine = func(e storage.Engine) storage.Engine {
			engines[i].Snapshotter = e.(storage.Snapshotter)
			return &engines[i]
		}
	}))
}

func wantCaptures(s *stage, engines *[caller + 1]captureCounter, some bool, nodes ...int) {
	s.t.Helper()
	synctest.Wait()
	for _, i := range nodes {
		if open := engines[i].open.Load(); open < 0 || open > 0 != some {
			s.t.Errorf("%s has %d open captures", kvtest.ID(i), open)
		}
	}
}

// The lock is whole when the slow capture begins, and broken when that reads the store.
func TestBackupTestsItsLockAfterTheCapture(t *testing.T) {
	onCountingStage(t, func(s *stage, engines *[caller + 1]captureCounter) {
		var a archive
		engines[away].delay.Store(new(func() { time.Sleep(time.Second) }))
		result := s.start(func() error { return a.add(s.ctx, s.Node(caller)) })
		time.Sleep(time.Millisecond)
		s.must(s.Node(home).Set(s.ctx, s.a, []byte("1")))
		s.must(s.Node(home).Set(s.ctx, s.b, []byte("1")))
		s.must(<-result)
		if got := a.restored(s.t); len(got) != 2 {
			s.t.Errorf("the backup has %q", got)
		}
	})
}

func TestBackupIsFullIfItsVersionIsGone(t *testing.T) {
	onStage(t, func(s *stage) {
		var a archive
		s.must(s.countUp(new(int))())
		s.must(a.add(s.ctx, s.Node(caller)))
		g, _ := s.Coordinator.View().GroupOf(nodeID(away))
		a.last[g.ID] = cluster.NewVersion(g.ID, g.Epoch, a.last[g.ID].LSN()+100)
		s.must(a.add(s.ctx, s.Node(caller)))
		for id, chain := range a.chains {
			if full := len(chain) == 1; full != (id == g.ID) || len(a.restored(s.t)) != 3 {
				s.t.Errorf("group %s has %d files", id, len(chain))
			}
		}
	})
}

// stuckBackup starts a backup of a large group into pipes, and reads nothing. The returned
// function reads all, and returns the backup's error.
func stuckBackup(s *stage, on int) (finish func() error) {
	for i := range 16 { // more than the network holds
		key := fmt.Appendf(nil, "{%s}%d", s.a, i)
		s.must(s.Node(home).Set(s.ctx, key, make([]byte, 512<<10)))
	}
	readers := make(chan io.Reader, 2)
	create := func(cluster.GroupID) (io.WriteCloser, error) {
		r, w := io.Pipe()
		readers <- r
		return w, nil
	}
	result := s.start(func() error {
		defer close(readers)
		_, err := s.Node(on).BackupCluster(s.ctx, nil, create)
		return err
	})
	s.wantWaiting(result)
	return func() error {
		for r := range readers {
			_, _ = io.Copy(io.Discard, r)
		}
		return <-result
	}
}

func TestBackupReleasesItsCaptures(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct {
		on       int
		fault    func(*stage)
		wait     time.Duration
		released []int
		want     error
	}{
		"a slow writer goes on": {caller, func(*stage) {}, 3 * conflict.Silence, nil, nil},
		"the writer is stuck": {home, func(*stage) {}, 121 * time.Second,
			[]int{home, away}, context.DeadlineExceeded},
		"the caller is cut off": {caller, func(s *stage) {
			s.Network.Partition(nodeID(caller), nodeID(home))
			s.Network.Partition(nodeID(caller), nodeID(away))
		}, conflict.Silence + time.Second, []int{home, away}, errAny},
		"the primaries change":  {caller, handBothOver, 3 * conflict.Silence, nil, nil},
		"the caller hands over": {home, handBothOver, 3 * conflict.Silence, nil, nil},
		"the caller is cut off from former primaries": {caller, func(s *stage) {
			handBothOver(s)
			s.Network.Partition(nodeID(caller), nodeID(home))
			s.Network.Partition(nodeID(caller), nodeID(away))
		}, conflict.Silence + time.Second, []int{home, away}, errAny},
	} {
		t.Run(name, func(t *testing.T) {
			onCountingStage(t, func(s *stage, engines *[caller + 1]captureCounter) {
				finish, began := stuckBackup(s, c.on), time.Now()
				wantCaptures(s, engines, true, home, away)
				if s.must(s.countUp(new(int))()); time.Since(began) > 0 {
					s.t.Errorf("a write has waited for %v", time.Since(began))
				}
				c.fault(s)
				time.Sleep(c.wait)
				wantCaptures(s, engines, false, c.released...)
				s.Network.Heal()
				if err := finish(); !errors.Is(err, c.want) && (c.want != errAny || err == nil) {
					s.t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}

var errAny = errors.New("any error")

func handBothOver(s *stage) {
	s.must(s.Node(home).HandOver(s.ctx, kvtest.ID(homeReplica)))
	s.must(s.Node(away).HandOver(s.ctx, kvtest.ID(awayReplica)))
}

// backUpAround makes a backup, and calls f between its captures and its first file.
func backUpAround(s *stage, f func()) (archive, error) {
	files := map[cluster.GroupID]*file{}
	_, err := s.Node(caller).BackupCluster(s.ctx, nil,
		func(id cluster.GroupID) (io.WriteCloser, error) {
			if len(files) == 0 {
				f()
			}
			files[id] = new(file)
			return files[id], nil
		})
	a := archive{chains: map[cluster.GroupID][][]byte{}}
	for id, f := range files {
		a.chains[id] = [][]byte{f.Bytes()}
	}
	return a, err
}

// The primary takes a write that nobody else gets, and is replaced. It returns in time to write its
// file, which has the earlier value.
func TestBackupOutlastsAFailover(t *testing.T) {
	onCountingStage(t, func(s *stage, _ *[caller + 1]captureCounter) {
		s.must(s.Node(away).Set(s.ctx, s.b, []byte("kept")))
		a, err := backUpAround(s, func() {
			s.Network.Partition(nodeID(away), nodeID(awayReplica))
			s.Network.Partition(nodeID(awayReplica), nodeID(away))
			s.CutCoordinator(away, true)
			s.must(s.Node(away).Set(s.ctx, s.b, []byte("dropped"), kv.AckLocal()))
			time.Sleep(2 * conflict.Silence)
			if !s.Node(awayReplica).Status().CanWrite {
				s.t.Error("there was no failover")
			}
			s.CutCoordinator(away, false)
			s.Network.Heal()
		})
		s.must(err)
		if got := a.restored(s.t); got[string(s.b)] != "kept" {
			s.t.Errorf("the backup has %q", got)
		}
	})
}

// The primary has such a write before it is captured, so its capture is never confirmed.
func TestBackupHoldsNoWriteThatAFailoverDrops(t *testing.T) {
	onCountingStage(t, func(s *stage, engines *[caller + 1]captureCounter) {
		s.must(s.Node(away).Set(s.ctx, s.b, []byte("kept")))
		s.Network.Partition(nodeID(away), nodeID(awayReplica))
		s.Network.Partition(nodeID(awayReplica), nodeID(away))
		s.CutCoordinator(away, true)
		defer s.CutCoordinator(away, false)
		s.must(s.Node(away).Set(s.ctx, s.b, []byte("dropped"), kv.AckLocal()))
		var a archive
		for a.add(s.ctx, s.Node(caller)) != nil {
			s.must(s.ctx.Err())
			time.Sleep(time.Second)
		}
		if got := a.restored(s.t); got[string(s.b)] != "kept" {
			s.t.Errorf("the backup has %q", got)
		}
	})
}

// failingFile fails in one of its methods.
type failingFile struct {
	in     string
	closes int
}

func (f *failingFile) fail(in string) error {
	if in == f.in {
		return io.ErrClosedPipe
	}
	return nil
}

func (f *failingFile) Write(b []byte) (int, error) { return len(b), f.fail("Write") }
func (f *failingFile) Close() error                { f.closes++; return f.fail("Close") }

func TestBackupWhoseDestinationFails(t *testing.T) {
	onCountingStage(t, func(s *stage, engines *[caller + 1]captureCounter) {
		for _, on := range []int{home, caller} {
			for in, closes := range map[string]int{"create": 0, "Write": 1, "Close": 1} {
				f := &failingFile{in: in}
				got, err := s.Node(on).BackupCluster(s.ctx, nil,
					func(cluster.GroupID) (io.WriteCloser, error) { return f, f.fail("create") })
				if !errors.Is(err, io.ErrClosedPipe) || got != nil || f.closes != closes {
					s.t.Errorf("%s fails: %v, %v, after %d calls of Close", in, got, err, f.closes)
				}
				wantCaptures(s, engines, false, home, away)
			}
		}
	})
}

// The caller has not heard that slots without an owner have got one.
func TestBackupMissesNoNewGroup(t *testing.T) {
	onStage(t, func(s *stage) {
		slots := slotsAround(s.c)
		s.must(s.Node(away).ReleaseSlots(s.ctx, slots))
		testcluster.Settle(s.t, s.Cluster)
		s.CutCoordinator(homeReplica, true)
		defer s.CutCoordinator(homeReplica, false)
		_, err := s.Node(caller).AssignSlots(s.ctx, slots)
		s.must(err)
		s.must(s.Node(home).Set(s.ctx, s.c, []byte("1")))
		if err := new(archive).add(s.ctx, s.Node(homeReplica)); !errors.Is(err, kv.ErrBusy) {
			s.t.Errorf("got %v, want ErrBusy", err)
		}
	})
}
