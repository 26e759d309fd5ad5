package datadir

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestDirectoryBehindALinkIsMeasured(t *testing.T) {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	data := make([]byte, 1<<20)
	rand.Read(data) // a file system may compress
	if err := os.WriteFile(filepath.Join(dir, "file"), data, 0o600); err != nil {
		t.Fatal(err)
	}
	s := NewSpace(link, link, -1, hclog.NewNullLogger(), nil)
	if s.measure(); s.Taken.Load() == 0 {
		t.Error("a directory with 1 MiB takes no space")
	}
}

// A page shows this figure beside the sizes of the tables, also right after a large load.
func TestADirectoryThatGrowsIsMeasuredAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(1 << 30)
		dir, quit := t.TempDir(), make(chan struct{})
		defer close(quit)
		s := NewSpace(dir, dir, -1, hclog.NewNullLogger(),
			func() (int64, error) { return free.Load(), nil })
		go s.Run(quit)
		synctest.Wait()
		data := make([]byte, 1<<20)
		rand.Read(data)
		if err := os.WriteFile(filepath.Join(dir, "file"), data, 0o600); err != nil {
			t.Fatal(err)
		}
		free.Add(-1 << 20)
		time.Sleep(2 * SpaceEvery)
		if s.Taken.Load() == 0 {
			t.Error("a directory with 1 MiB takes no space")
		}
	})
}
