//go:build heavy

package txnsim

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
)

type versions = map[cluster.GroupID]kv.Version

// file is the file of a group, in memory.
type file struct {
	bytes.Buffer
	closed bool
}

func (f *file) Close() error { f.closed = true; return nil }

// archive has the chains of files of successive cuts.
type archive struct {
	last   versions
	chains map[cluster.GroupID][][]byte
}

// add makes a cut that builds on the last one.
func (a *archive) add(ctx context.Context, n *kv.Node) error {
	files := map[cluster.GroupID]*file{}
	got, err := n.BackupCluster(ctx, a.last, func(id cluster.GroupID) (io.WriteCloser, error) {
		files[id] = new(file)
		return files[id], nil
	})
	if err != nil {
		return err
	}
	chains := map[cluster.GroupID][][]byte{}
	for id, f := range files {
		sum, err := checkpoint.Verify(bytes.NewReader(f.Bytes()), checkpoint.Limits{})
		if err != nil || !f.closed || sum.Version() != got[id] || len(got) != len(files) {
			return errors.Join(errors.New("a file is open, or not that of its version"), err)
		}
		if sum.Since > 0 {
			chains[id] = a.chains[id]
		}
		chains[id] = append(chains[id], f.Bytes())
	}
	a.last, a.chains = got, chains
	return nil
}

// restored returns the entries of the last cut.
func (a *archive) restored(t *testing.T) map[string]string {
	t.Helper()
	n, err := kv.Open(t.Context(), kv.Options{})
	testcluster.Must(t, err)
	defer n.Close()
	all, slots := map[string]string{}, 0
	for _, chain := range a.chains {
		var later []kv.RestoreOption
		for _, f := range chain[1:] {
			later = append(later, kv.Incremental(bytes.NewReader(f)))
		}
		result, err := kv.Restore(t.Context(), n, bytes.NewReader(chain[0]), later...)
		testcluster.Must(t, err)
		slots += result.Slots.Len()
		for item, err := range n.Scan(t.Context(), nil) {
			testcluster.Must(t, err)
			all[string(item.Key)] = string(item.Value)
		}
	}
	if slots != cluster.NumSlots {
		t.Errorf("the files hold %d slots", slots)
	}
	return all
}

const stepCapture = stepForget + 1

// The home is captured, and the capture of the other group is late. A write breaks its lock.
func TestBackupHasNoLaterWriteWithoutAnEarlierOne(t *testing.T) {
	onStage(t, func(s *stage) {
		var a archive
		result := s.hold(stepCapture, away, func() error { return a.add(s.ctx, s.Node(caller)) })
		s.must(s.Node(home).Set(s.ctx, s.a, []byte("1")))
		s.must(s.Node(home).Set(s.ctx, s.b, []byte("1")))
		s.release(result)
		if got := a.restored(s.t); len(got) != 2 {
			t.Errorf("the backup has %q", got)
		}
	})
}

func TestBackupWaitsForIntents(t *testing.T) {
	onStage(t, func(s *stage) {
		var a archive
		result := s.hold(stepResolve, away, s.countUp(new(int)))
		backup := s.start(func() error { return a.add(s.ctx, s.Node(homeReplica)) })
		time.Sleep(10 * time.Millisecond)
		s.release(result, backup)
		if got := a.restored(s.t); len(got) != 3 {
			t.Errorf("the backup has %q", got)
		}
	})
}
