//go:build heavy

package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// Facts of bbolt's format.
const (
	metaEnd    = 80 // bytes of a meta page that are in use
	freePages  = 16 // the kind of the page that lists the free ones
	firstPages = 4  // pages in a new file
)

// aLog is the file of a log with some history, and what it holds.
func aLog(t testing.TB) (path string, log map[uint64]*raft.Log, values map[string][]byte) {
	path = filepath.Join(t.TempDir(), "log")
	s := openTest(t, path)
	s.db.NoSync = true
	for i := uint64(1); i <= 400; i++ {
		l := &raft.Log{Index: i, Term: i / 50,
			Data: fmt.Appendf(nil, "node n%d is at 10.0.0.%d:7000", i, i%250)}
		err := errors.Join(s.StoreLog(l), s.SetUint64([]byte("LastVoteTerm"), i))
		if i%100 == 0 {
			err = errors.Join(err, s.DeleteRange(1, i-80))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return path, s.log, s.values
}

// Whatever has become of the file: it is refused, or all is as it was written. Nothing panics.
func TestDamagedLog(t *testing.T) {
	testkit.Slow(t)
	path, log, values := aLog(t)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	seed := testseed.For(t)
	t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	refused := 0
	try := func(what string, b []byte) {
		t.Helper()
		p := filepath.Join(t.TempDir(), "log")
		if err := os.WriteFile(p, b, 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := Open(p)
		if errors.Is(err, ErrDamaged) {
			refused++
			return
		}
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if !reflect.DeepEqual(s.log, log) || !reflect.DeepEqual(s.values, values) {
			t.Errorf("%s: it holds something else now", what)
		}
		if err := s.Close(); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	try("nothing", whole)
	if refused > 0 {
		t.Fatal("it is refused as it was written")
	}
	for range testkit.BySize(30, 30, 300) {
		at, bit := r.IntN(len(whole)), byte(1)<<r.IntN(8)
		b := append([]byte{}, whole...)
		b[at] ^= bit
		try(fmt.Sprintf("bit %#x of byte %d", bit, at), b)
	}
	for at := range metaEnd { // what counts most
		for _, page := range []int{0, os.Getpagesize()} {
			b := append([]byte{}, whole...)
			b[page+at] ^= 1 << r.IntN(8)
			try(fmt.Sprintf("byte %d", page+at), b)
		}
	}
	before := refused
	for n := 1; n < len(whole); n += 1 + r.IntN(4*os.Getpagesize()) {
		try(fmt.Sprintf("cut at %d", n), whole[:n])
		zeros := append([]byte{}, whole...)
		clear(zeros[n:min(n+512, len(zeros))])
		try(fmt.Sprintf("512 zeros at %d", n), zeros)
	}
	t.Logf("%d files were refused", refused)
	if before < 100 || refused == before {
		t.Errorf("only %d and %d files were refused", before, refused-before)
	}
}

// A young voter's file, in which one page holds nearly all, with each bit of that page and of the
// list of free pages changed. bbolt would follow a page that names itself for ever.
func TestDamagedPages(t *testing.T) {
	testkit.Slow(t)
	path := filepath.Join(t.TempDir(), "log")
	s := openTest(t, path)
	for i := uint64(1); i < 4; i++ {
		err := errors.Join(s.StoreLog(&raft.Log{Index: i, Term: 1, Data: make([]byte, 30)}),
			s.SetUint64([]byte("LastVoteTerm"), i),
			s.Set([]byte("LastVoteCand"), []byte("v1@10.0.0.1:7000")))
		if err != nil {
			t.Fatal(err)
		}
	}
	root, size := 0, os.Getpagesize()
	findRoot := func(tx *bbolt.Tx) error { root = int(tx.Cursor().Bucket().Root()); return nil }
	if err := s.db.View(findRoot); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var pages []int
	for page := 2; page < len(whole)/size; page++ {
		if page == root || whole[page*size+8] == freePages {
			pages = append(pages, page)
		}
	}
	refused, stride := 0, testkit.BySize(29, 29, 1)
	for _, page := range pages {
		for bit := 0; bit < 8*400; bit += stride + bit%2 {
			whole[page*size+bit/8] ^= 1 << (bit % 8)
			if err := os.WriteFile(path, whole, 0o600); err != nil {
				t.Fatal(err)
			}
			whole[page*size+bit/8] ^= 1 << (bit % 8)
			o, err := Open(path)
			if err != nil {
				if refused++; !errors.Is(err, ErrDamaged) {
					t.Errorf("bit %d of page %d: %v", bit, page, err)
				}
				continue
			}
			if !reflect.DeepEqual(o.log, s.log) || !reflect.DeepEqual(o.values, s.values) {
				t.Errorf("bit %d of page %d: it holds something else now", bit, page)
			}
			if err := o.SetUint64([]byte("LastVoteTerm"), 9); err != nil {
				t.Errorf("bit %d of page %d: the next write: %v", bit, page, err)
			}
			_ = o.Close()
		}
	}
	if refused < 1000/stride || len(pages) < 2 {
		t.Errorf("%d changes of %d pages were refused", refused, len(pages))
	}
}

// A flush that has failed may have left its transaction in the memory of the machine alone. What is
// believed after a restart is on the disk.
func TestRestartAfterAFlushThatFailed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	s := openTest(t, path)
	if err := errors.Join(s.SetUint64([]byte("LastVoteTerm"), 1), s.Close()); err != nil {
		t.Fatal(err)
	}
	before, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	long := before.ModTime().Add(-time.Hour)
	if err := os.Chtimes(path, long, long); err != nil {
		t.Fatal(err)
	}
	openTest(t, path)
	if after, err := os.Stat(path); err != nil || after.ModTime().Equal(long) {
		t.Errorf("nothing was written: %v", err)
	}
}

// Nothing is written after a write has failed, not even what waited for its turn; and the file can
// be opened again in the same process, also if bbolt panicked.
func TestNothingFollowsAFailedWrite(t *testing.T) {
	for _, fail := range []func() error{func() error { return errors.New("input/output error") },
		func() error { panic("a page that makes no sense") }} {
		path := filepath.Join(t.TempDir(), "log")
		s := openTest(t, path)
		waiting := make(chan error)
		err := s.update(func(writer) error {
			go func() { waiting <- s.SetUint64([]byte("LastVoteTerm"), 1) }()
			return fail()
		}, func() { t.Error("memory has what was not written") })
		if next := <-waiting; !errors.Is(err, ErrDisk) || !errors.Is(next, ErrDisk) {
			t.Errorf("the write: %v, the next one: %v", err, next)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if n, err := openTest(t, path).GetUint64([]byte("LastVoteTerm")); n != 0 || err != nil {
			t.Errorf("it remembers %d, %v", n, err)
		}
	}
}

// The power went while the file was made: it has a length, and nothing in it.
func TestLogThatWasBeingMade(t *testing.T) {
	for pages := range firstPages + 1 {
		path := filepath.Join(t.TempDir(), "log")
		if err := os.WriteFile(path, make([]byte, pages*os.Getpagesize()), 0o600); err != nil {
			t.Fatal(err)
		}
		openTest(t, path)
	}
}

// The file of an earlier release has no checksums, or outdated ones after it was gone back to. It
// opens, complete, and has them from then on.
func TestLogWithoutChecksums(t *testing.T) {
	for what, earlier := range map[string]func(*bbolt.Tx) error{
		"never had any": func(tx *bbolt.Tx) error { return tx.DeleteBucket(bucketSums) },
		"outdated": func(tx *bbolt.Tx) error {
			return errors.Join(tx.Bucket(BucketStable).Put([]byte("LastVoteTerm"),
				binary.BigEndian.AppendUint64(nil, 7)),
				tx.Bucket(BucketLog).Delete(indexKey(400)))
		},
	} {
		path, log, values := aLog(t)
		if what == "outdated" {
			values["LastVoteTerm"] = binary.BigEndian.AppendUint64(nil, 7)
			delete(log, 400)
		}
		db, err := bbolt.Open(path, 0o600, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(db.Update(earlier), db.Close()); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			s := openTest(t, path)
			if !reflect.DeepEqual(s.log, log) || !reflect.DeepEqual(s.values, values) {
				t.Errorf("%s: it holds something else", what)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		}
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		broken := 0
		for i := range b { // each copy of an address, one of which counts
			if i+14 < len(b) && string(b[i:i+14]) == "n399 is at 10." {
				b[i+11] = '9'
				broken++
			}
		}
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(path); !errors.Is(err, ErrDamaged) || broken == 0 {
			t.Errorf("%s: another address: %v", what, err)
		}
	}
}
