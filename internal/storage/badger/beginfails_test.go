//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
)

// fullFS is a disk that takes nothing while it is full.
type fullFS struct {
	disk.FS
	full *atomic.Bool
}

type fullFile struct {
	disk.File
	full *atomic.Bool
}

func (f fullFS) OpenFile(path string, flag int) (disk.File, error) {
	file, err := f.FS.OpenFile(path, flag)
	if err != nil {
		return nil, err
	}
	return fullFile{file, f.full}, nil
}

func (f fullFile) WriteAt(b []byte, off int64) (int, error) {
	if f.full.Load() {
		return 0, syscall.ENOSPC
	}
	return f.File.WriteAt(b, off)
}

// A shard that is complete begins anew, and the disk is full at that moment. It must not be taken
// for complete afterwards.
func TestBeginOnAFullDisk(t *testing.T) {
	for i, kind := range []storage.StageKind{storage.StageFull, storage.StageDelta} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			var full atomic.Bool
			o := Options{Dir: t.TempDir(), Node: "node", MinFree: -1}
			o.Hooks.FS = fullFS{unflushed{}, &full}
			s, e := script{seed: 1, keys: 200, long: true}, openTest(t, o)
			s.fill(t, e, stepsHistory(t, 1), stepsOld)
			st := s.stage(t, e, stepsHistory(t, 1), false, true) // every third shard is full
			shard := cluster.Shard(i)
			if p := st.Position(shard); p.Kind != kind || !p.Complete {
				t.Fatalf("shard %d: %+v", shard, p)
			}
			full.Store(true)
			if err := st.Begin(shard, storage.StageFull, stepsNew, 0, false); err == nil {
				t.Fatal("the disk was not full")
			}
			full.Store(false)
			if p := st.Position(shard); p.Complete {
				t.Errorf("%+v", p)
			}
			if err := st.Install(stepsNew); !errors.Is(err, storage.ErrIncomplete) {
				t.Errorf("install: %v", err)
			}
			st.Drop()
		})
	}
}

// The history changes while the disk is full. What was staged may be of the former history, so it
// must not be offered to a primary any more.
func TestNewHistoryOnAFullDisk(t *testing.T) {
	var full atomic.Bool
	o := Options{Dir: t.TempDir(), Node: "node", MinFree: -1}
	o.Hooks.FS = fullFS{unflushed{}, &full}
	s, e := script{seed: 1, keys: 200, long: true}, openTest(t, o)
	s.fill(t, e, stepsHistory(t, 1), stepsOld)
	st := s.stage(t, e, stepsHistory(t, 1), false, true)
	defer st.Drop()
	full.Store(true)
	other := cluster.History{
		Group: cluster.GroupID{9}, Reigns: []cluster.Reign{
			{Epoch: 1, ID: cluster.ReignID{9}, First: 1},
		},
	}
	if err := st.Rehistory(other); !errors.Is(err, storage.ErrSpoiled) {
		t.Errorf("rehistory: %v", err)
	}
	full.Store(false)
}
