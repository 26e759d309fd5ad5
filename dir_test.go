//go:build heavy

package kv_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// A standalone node on disk continues where it was. It has the same ID and data, its old versions
// can still be compared, and it uses no version twice.
func TestStandaloneOnDiskIsOpenedAgain(t *testing.T) {
	ctx := within(t, time.Minute)
	dir := t.TempDir()
	var id string
	var last kv.Version
	for round := range 4 {
		n, err := kv.Open(ctx, kv.Options{Dir: dir})
		must(t, err)
		s := n.Status()
		if s.State != replica.Primary || !s.CanRead || !s.CanWrite {
			t.Fatalf("round %d: the node should be a primary that serves: %+v", round, s)
		}
		if round == 0 {
			id = s.ID
		} else if s.ID != id || s.Keys != int64(99*round+1) {
			t.Fatalf("round %d: node %q with %d keys, want %q", round, s.ID, s.Keys, id)
		}
		if round > 0 {
			it, err := n.Lookup(ctx, []byte("last"), kv.AtLeast(last))
			must(t, err)
			if it.Version != last {
				t.Fatalf("round %d: version %v, was %v", round, it.Version, last)
			}
			must(t, n.Delete(ctx, []byte("last"), kv.IfVersion(last)))
		}
		for i := range 100 {
			must(t, n.Set(ctx, key(fmt.Sprint(round), i), value("v", i, 100)))
		}
		before := last
		must(t, n.Set(ctx, []byte("last"), []byte("x"), kv.WriteVersion(&last)))
		if round > 0 && (last.LSN() <= before.LSN() || last.Epoch() <= before.Epoch() || last.Group() != before.Group()) {
			t.Fatalf("round %d: version %v does not follow %v in a later epoch of the same group", round, last, before)
		}
		must(t, n.Delete(ctx, key(fmt.Sprint(round), 0)))
		must(t, n.Close())
	}
}

func TestOptionsOfTheDirectory(t *testing.T) {
	ctx := within(t, time.Minute)
	if _, err := kv.Open(ctx, kv.Options{Sync: kv.SyncAlways}); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("Sync without Dir: %v", err)
	}
	if _, err := kv.Open(ctx, kv.Options{Dir: t.TempDir(), Sync: -2}); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("a negative interval: %v", err)
	}
	for _, p := range []kv.SyncPolicy{kv.SyncNever, kv.SyncAlways, kv.SyncEvery(10 * time.Millisecond)} {
		dir := t.TempDir()
		n, err := kv.Open(ctx, kv.Options{Dir: dir, Sync: p, ID: "a"})
		must(t, err)
		must(t, n.Set(ctx, []byte("k"), []byte("v")))
		if _, err := kv.Open(ctx, kv.Options{Dir: dir}); !errors.Is(err, kv.ErrStorage) || !errors.Is(err, kv.ErrLocked) {
			t.Errorf("%v: a second node on the directory: %v", p, err)
		}
		must(t, n.Close())
		if _, err := kv.Open(ctx, kv.Options{Dir: dir, ID: "b"}); !errors.Is(err, kv.ErrStorage) || !errors.Is(err, kv.ErrForeign) {
			t.Errorf("%v: another node's directory: %v", p, err)
		}
		n, err = kv.Open(ctx, kv.Options{Dir: dir})
		must(t, err)
		if v, err := n.Get(context.Background(), []byte("k"), kv.Linearizable()); err != nil || string(v) != "v" {
			t.Errorf("%v: %q, %v", p, v, err)
		}
		must(t, n.Close())
	}
}

// flushCounter is a disk that counts the flushes of its files.
type flushCounter struct {
	disk.OS
	flushes atomic.Int64
}

func (d *flushCounter) OpenFile(path string, flag int) (disk.File, error) {
	f, err := d.OS.OpenFile(path, flag)
	return countedFile{f, d}, err
}

type countedFile struct {
	disk.File
	disk *flushCounter
}

func (f countedFile) Sync() error {
	f.disk.flushes.Add(1)
	return nil
}

func TestWriteIsFlushedUnlessToldOtherwise(t *testing.T) {
	for _, c := range []struct {
		policy  kv.SyncPolicy
		name    string
		flushed bool
	}{
		{kv.Options{}.Sync, "always", true},
		{kv.SyncEvery(0), "always", true},
		{kv.SyncAlways, "always", true},
		{kv.SyncEvery(time.Second), "every 1s", false},
		{kv.SyncNever, "never", false},
	} {
		bubble(t, func(t *testing.T) {
			d, o := new(flushCounter), kv.Options{Dir: t.TempDir(), Sync: c.policy}
			private.Of(&o).Disk.FS = d
			n, err := kv.Open(t.Context(), o)
			must(t, err)
			defer n.Close()
			const writes = 10
			before := d.flushes.Load()
			for range writes {
				must(t, n.Set(t.Context(), []byte("k"), []byte("v")))
			}
			flushes := d.flushes.Load() - before
			if flushes >= writes != c.flushed || c.policy.String() != c.name {
				t.Errorf("policy %d is called %v, and has made %d flushes", c.policy, c.policy, flushes)
			}
		})
	}
}

// A directory inside another node's is refused, because it would keep that node from opening again.
func TestDirectoryInsideAnother(t *testing.T) {
	ctx := within(t, time.Minute)
	top := t.TempDir()
	outer := filepath.Join(top, "outer")
	open := func(dir string) error {
		n, err := kv.Open(ctx, kv.Options{Dir: dir})
		if err == nil {
			must(t, n.Close())
		}
		return err
	}
	must(t, open(outer))
	link := filepath.Join(top, "link")
	must(t, os.Symlink(outer, link))
	for _, inner := range []string{filepath.Join(outer, "inner"), filepath.Join(outer, "a", "b"), filepath.Join(link, "inner")} {
		if err := open(inner); !errors.Is(err, kv.ErrForeign) || !strings.Contains(err.Error(), outer) {
			t.Errorf("open %s: %v, want ErrForeign that names the outer directory", inner, err)
		}
	}
	must(t, open(outer))
	must(t, open(filepath.Join(top, "beside")))
}

// A member of one cluster cannot open the directory of a member of another cluster.
func TestDirectoryOfAnotherCluster(t *testing.T) {
	testkit.RealTime(t)
	ctx := within(t, time.Minute)
	dir := t.TempDir()
	open := func(name string) error {
		c := cluster.NewMemory()
		defer c.Close()
		tr, err := transport.ListenTCP("127.0.0.1:0", transport.TCPOptions{NodeID: "a", ClusterID: name})
		must(t, err)
		defer tr.Close()
		n, err := kv.Open(ctx, kv.Options{ID: "a", Dir: dir, Transport: tr, Coordinator: c})
		if err == nil {
			must(t, n.Close())
		}
		return err
	}
	must(t, open("one"))
	if err := open("two"); !errors.Is(err, kv.ErrForeign) {
		t.Fatalf("as a node of another cluster: %v, want ErrForeign", err)
	}
	must(t, open("one"))
}
