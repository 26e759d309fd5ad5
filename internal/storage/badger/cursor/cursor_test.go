package cursor

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

const longestKey = 4

var check = testkit.Must

// store is a database whose writes have the versions 1, 2 and so on.
type store struct {
	*badger.DB
	version uint64
}

func open(t testing.TB) *store {
	db, err := badger.OpenManaged(badger.DefaultOptions("").WithInMemory(true).WithLogger(nil).
		WithMemTableSize(16 << 20).WithValueThreshold(1 << 10))
	check(t, err)
	t.Cleanup(func() { check(t, db.Close()) })
	return &store{DB: db}
}

// write writes so many versions of a key. The last one may be a deletion.
func (s *store) write(t testing.TB, key []byte, versions int, deleted bool) {
	batch := s.NewManagedWriteBatch()
	for i := range versions {
		if s.version++; deleted && i == versions-1 {
			check(t, batch.DeleteAt(key, s.version))
		} else {
			check(t, batch.SetEntryAt(badger.NewEntry(key, fmt.Append(nil, s.version)), s.version))
		}
	}
	check(t, batch.Flush())
}

func describe(t *testing.T, x *badger.Item) string {
	value, err := x.ValueCopy(nil)
	check(t, err)
	return fmt.Sprintf("%x=%s", x.Key(), value)
}

// TestCursorsShowWhatBadgerShows compares both cursors with Badger's ordinary iterator. Keys are
// made of the bytes at which a seek past a key could go wrong.
func TestCursorsShowWhatBadgerShows(t *testing.T) {
	seed := testseed.For(t)
	t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	someKey := func() []byte {
		key := []byte{'k'}
		for range 1 + r.IntN(longestKey-1) {
			key = append(key, []byte{0, 1, 0xfe, 0xff}[r.IntN(4)])
		}
		return key
	}
	s := open(t)
	counts := []int{1, 1, 2, stepsOfSeek, stepsOfSeek + 1, stepsOfSeekBelow, stepsOfSeekBelow + 1}
	for range 150 {
		s.write(t, someKey(), counts[r.IntN(len(counts))], r.IntN(3) == 0)
	}
	for range 100 {
		txn := s.NewTransactionAt(1+r.Uint64N(s.version), false)
		o := badger.IteratorOptions{Prefix: []byte("k"), SinceTs: r.Uint64N(1 + txn.ReadTs()/2)}
		from, to := someKey(), someKey()
		var want, up, down []string
		it := txn.NewIterator(o)
		for it.Seek(from); it.Valid() && string(it.Item().Key()) < string(to); it.Next() {
			want = append(want, describe(t, it.Item()))
		}
		f, b := NewForward(txn, o), NewBackward(txn, o, longestKey)
		for f.Seek(from); f.Before(to); f.Next() {
			up = append(up, describe(t, f.Item()))
		}
		for b.SeekBelow(to); b.From(from); b.Next() {
			down = append(down, describe(t, b.Item()))
		}
		it.Close()
		f.Close()
		b.Close()
		txn.Discard()
		check(t, b.Err())
		if slices.Reverse(down); !slices.Equal(up, want) || !slices.Equal(down, want) {
			t.Fatalf("from %x to %x:\nforwards  %v\nbackwards %v\nwant      %v", from, to, up, down,
				want)
		}
	}
}

// BenchmarkVersions goes through ten keys, of which one has many versions.
func BenchmarkVersions(b *testing.B) {
	for _, versions := range []int{1, 100, 30_000} {
		s := open(b)
		for i := range 10 {
			s.write(b, fmt.Append(nil, "k", i), 1, false)
		}
		s.write(b, []byte("k5"), versions, false)
		txn := s.NewTransactionAt(s.version, false)
		run := func(name string, scan func()) {
			b.Run(fmt.Sprint(versions, "/", name), func(b *testing.B) {
				for b.Loop() {
					scan()
				}
			})
		}
		for name, reverse := range map[string]bool{"badger-up": false, "badger-down": true} {
			run(name, func() {
				it := txn.NewIterator(badger.IteratorOptions{Reverse: reverse})
				for it.Rewind(); it.Valid(); {
					it.Next()
				}
				it.Close()
			})
		}
		run("up", func() {
			f := NewForward(txn, badger.IteratorOptions{})
			for f.Seek([]byte("k")); f.Before([]byte("l")); {
				f.Next()
			}
			f.Close()
		})
		run("down", func() {
			c := NewBackward(txn, badger.IteratorOptions{}, 32<<10)
			for c.SeekBelow([]byte("l")); c.From([]byte("k")); {
				c.Next()
			}
			c.Close()
		})
		txn.Discard()
	}
}
