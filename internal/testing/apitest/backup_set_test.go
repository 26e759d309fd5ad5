//go:build heavy

package apitest

import (
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/testing/powerloss"
	"github.com/hessonite/kv/internal/testing/testcluster"
)

// writer returns a function that backs up a node with one entry.
func writer(t *testing.T) func(fsys disk.FS, target string) error {
	n, err := kv.Open(t.Context(), kv.Options{})
	testcluster.Must(t, err)
	t.Cleanup(func() { n.Close() })
	testcluster.Fill(t, n, "k", 1, 1)
	return func(fsys disk.FS, target string) error {
		_, err := backupset.Write(t.Context(), fsys, target, backupset.Set{},
			func(d *backupset.Draft) error {
				_, err := n.BackupCluster(t.Context(), nil,
					func(id cluster.GroupID) (io.WriteCloser, error) { return d.Create(id, "") })
				return err
			})
		return err
	}
}

// Whenever the power fails, the directory is whole or absent. After Write it is there.
func TestDirectoryOutlastsALossOfPower(t *testing.T) {
	write, root := writer(t), t.TempDir()
	var d *powerloss.Disk
	check := func(when string) {
		states, err := d.States(t.TempDir(), 4, rand.New(rand.NewPCG(1, 1)))
		testcluster.Must(t, err)
		for _, s := range states {
			target := filepath.Join(s.Dir, "out")
			if _, err := os.Stat(target); err != nil && when != "the end" {
				continue
			}
			if _, err := backupset.Read(t.Context(), target); err != nil {
				t.Errorf("at %s, %s: %v", when, s.What, err)
			}
		}
	}
	d, err := powerloss.New(powerloss.Options{Root: root, Before: check}, t.TempDir())
	testcluster.Must(t, err)
	testcluster.Must(t, write(d, filepath.Join(root, "out")))
	check("the end")
	if err := write(disk.OS{}, filepath.Join(root, "out")); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a second backup of that name: %v", err)
	}
}

// failingFS fails once, after some steps.
type failingFS struct {
	disk.OS
	steps int
}

func (f *failingFS) step(do func() error) error {
	if f.steps--; f.steps == -1 {
		return io.ErrClosedPipe
	}
	return do()
}

func (f *failingFS) Sync(path string) error {
	return f.step(func() error { return f.OS.Sync(path) })
}

func (f *failingFS) Rename(from, to string) error {
	return f.step(func() error { return f.OS.Rename(from, to) })
}

func (f *failingFS) OpenFile(path string, flag int) (file disk.File, err error) {
	err = f.step(func() error { file, err = f.OS.OpenFile(path, flag); return err })
	return file, err
}

func TestFailedWriteLeavesNothing(t *testing.T) {
	write, root := writer(t), t.TempDir()
	for steps := 0; ; steps++ {
		fsys := &failingFS{steps: steps}
		err := write(fsys, filepath.Join(root, "out"))
		if fsys.steps >= 0 {
			testcluster.Must(t, err)
			return
		}
		if left, _ := os.ReadDir(root); !errors.Is(err, io.ErrClosedPipe) || len(left) > 0 {
			t.Fatalf("after %d steps: %v, and %v is left", steps, err, left)
		}
	}
}
