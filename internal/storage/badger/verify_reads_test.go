//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

func setAll(t testing.TB, e *Engine, keys []string, value string) {
	t.Helper()
	for part := range slices.Chunk(keys, 1000) {
		var recs []record.Record
		for _, k := range part {
			key := []byte(k)
			recs = append(recs, record.Record{
				Slot: cluster.KeySlot(key), Key: key, Value: []byte(value),
			})
		}
		commitRecords(t, e, recs...)
	}
}

// withTwoTables returns an open store whose newer table gives all keys the value. The caller
// closes it.
func withTwoTables(t *testing.T, o Options, keys []string, value string) (*Engine, string) {
	e := openTest(t, o)
	setAll(t, e, keys[:len(keys)/2], "outdated")
	e = restarted(t, e, false)
	setAll(t, e, keys, value)
	check(t, e.Close())
	e, err := openCheap(t.Context(), e.o)
	check(t, err)
	return e, slices.Max(files(t, e.o.Dir, "*.sst"))
}

// Whichever bit of a table flips under a running store, no read misses a key or gets an older value.
func TestNoReadIsWrongAfterAFlippedBit(t *testing.T) {
	keys, value := numbered("{x}%03d", 0, 100), strings.Repeat("v", 100)
	slot := cluster.KeySlot([]byte("x"))
	scan := func(reverse bool) func(*Engine) ([]string, error) {
		return func(e *Engine) (found []string, err error) {
			q := storage.Query{Reverse: reverse, Limit: len(keys) + 1, Bytes: 1 << 20}
			page, _, err := e.Select(slot, q)
			for _, en := range page {
				if string(en.Value) == value {
					found = append(found, string(en.Key))
				}
			}
			return found, err
		}
	}
	reads := map[string]func(*Engine) ([]string, error){
		"scan": scan(false), "reverse scan": scan(true),
		"lookup": func(e *Engine) (found []string, _ error) {
			for _, key := range keys {
				if got, err := valueOfKey(e, key); err == nil && got == value {
					found = append(found, key)
				}
			}
			return found, nil
		},
		"key index": func(e *Engine) (found []string, err error) {
			err = e.Keys(t.Context(), storage.Range{}, false, func(key []byte) bool {
				found = append(found, string(key))
				return true
			})
			return found, err
		},
	}
	reads["count"] = func(e *Engine) ([]string, error) {
		n, _, err := e.tallyStored(storage.TallyQuery{Range: storage.PrefixRange([]byte("{x}0")),
			Shard: slot.Shard(), Mask: 1 << (slot % cluster.SlotsPerShard), Limit: 1000})
		if n.Count != len(keys) {
			return make([]string, n.Count), err
		}
		return slices.Clone(keys), err
	}
	for _, name := range []string{"lookup", "scan"} {
		reads[name+", encrypted"] = reads[name]
		reads[name+", unmapped"] = reads[name]
	}
	for name, read := range reads {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // so that the scrub does not interfere
				o, flips := Options{MinFree: -1}, testkit.BySize(150, 1000, 5000)
				o.Hooks.Unmapped = strings.HasSuffix(name, "unmapped")
				if strings.HasSuffix(name, "encrypted") {
					o.Keys = keysOf(1)
				}
				if strings.Contains(name, ",") { // these take a new Open, or many system calls
					flips /= 10
				}
				e, table := withTwoTables(t, o, keys, value)
				defer func() { _ = e.Close() }()
				info, err := os.Stat(table)
				check(t, err)
				rnd, size := rand.New(rand.NewPCG(testseed.For(t), 0)), int(info.Size())
				for i := range flips {
					at := rnd.IntN(size)
					if i%2 == 0 {
						at = size - 1 - at%600 // the index, with the Bloom filter
					}
					flipBit(t, table, at)
					found, err := read(e)
					if e.Fault() != nil { // Badger has panicked, or may have cached the index
						_ = e.Close()
						e, err = openCheap(t.Context(), e.o)
						check(t, err)
						err = storage.ErrDamaged
					}
					if errors.Is(err, storage.ErrDamaged) {
						found, err = read(e)
					}
					if slices.Sort(found); err != nil || !slices.Equal(found, keys) {
						t.Fatalf("a bit at %d of %d: got %d of %d keys, %v", at, size, len(found),
							len(keys), err)
					}
					check(t, e.cur.Load().verifyTables(guard.Keys{}, nil))
				}
			})
		})
	}
}

// A write on a member must not build on a key that a flipped bit hides, in a table of any age.
func TestMemberFailsInsteadOfMissingAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{Dir: t.TempDir(), MinFree: -1, Member: true}
		e, key := openAt(t, o), []byte("balance")
		defer e.Close() // it reports the fault
		setAll(t, e, []string{string(key)}, "1000")
		check(t, e.padMemtable(e.cur.Load()))
		time.Sleep(2 * renewEvery)
		table := files(t, o.Dir, "*.sst")[0]
		b, err := os.ReadFile(table)
		check(t, err)
		flipBit(t, table, strings.LastIndex(string(b[:strings.Index(string(b), "1000")]), "ance"))
		e.clearCaches()
		slot := cluster.KeySlot(key)
		e.Lock(slot.Shard())
		e.Current(slot, key)
		e.Unlock(slot.Shard())
		wantDamage(t, e.Fault(), ".sst")
	})
}

// A write that has missed its key has counted it twice. The only copy opens all the same if a
// corrected bit explains that, or else on the advice of the error.
func TestOnlyCopyOpensWithAWrongCount(t *testing.T) {
	for _, how := range []string{"closed", "killed", "advice"} {
		e := openTest(t, beforePowerLoss(t))
		setAll(t, e, []string{"a", "b"}, "intact")
		e = restarted(t, e, false)
		check(t, e.do(func(c *content) error {
			b := c.begin()
			defer b.discard()
			key := layout.Key(nil, cluster.KeySlot([]byte("a")), []byte("a"))
			b.d.Replace(key, layout.State{Kind: layout.KindNone}, layout.State{Kind: layout.KindEntry})
			return b.commitBase(c.base.LSN)
		}))
		if how == "advice" {
			check(t, e.Close())
			path := filepath.Join(storeDir(e), guard.RecountFile)
			_, err := openCheap(t.Context(), e.o)
			wantDamage(t, err, path)
			check(t, os.WriteFile(path, nil, 0o600))
			e = openTest(t, e.o)
		} else {
			flipBit(t, files(t, e.o.Dir, "*.sst")[0], 10)
			e = restarted(t, e, how == "killed")
		}
		if got, err := valueOfKey(e, "a"); got != "intact" || e.Stats().Entries != 2 {
			t.Errorf("%s: got %q, %v, and %d entries", how, got, err, e.Stats().Entries)
		}
		wantDamage(t, e.Damage(), "")
		e = restarted(t, e, how == "killed")
		check(t, errors.Join(e.Damage(), captureOfKey(t, e, "a")))
		if recounted(t, e); e.cur.Load().mayRecount() {
			t.Errorf("%s: the next wrong count would be accepted too", how)
		}
	}
}

// BenchmarkVerifiedReads shows what the verification adds to reads that no cache answers.
func BenchmarkVerifiedReads(b *testing.B) {
	e := openTest(b, Options{Hooks: realSizes})
	keys := make([]string, 150_000)
	for i, n := range rand.Perm(len(keys)) {
		keys[i] = fmt.Sprintf("{t%d}%06d", n%900, n)
	}
	setAll(b, e, keys, strings.Repeat("v", 250))
	c := e.cur.Load()
	c.refreshTables()
	ops := []struct {
		name string
		do   func(slot cluster.Slot, key []byte) error
	}{
		{"check", func(slot cluster.Slot, key []byte) error {
			full := layout.Key(nil, slot, key)
			return c.verifySuspects(c.reads.View().CheckKey(full, latest, new(guard.Lacking)))
		}},
		{"get", func(slot cluster.Slot, key []byte) error {
			_, _, err := c.get(layout.Key(nil, slot, key), nil)
			return err
		}},
		{"check-scan", func(slot cluster.Slot, key []byte) error {
			first := layout.Key(nil, slot, key)
			last := append(first[:len(first)-5:len(first)-5], 0xff)
			scan, err := c.beginScan(first, false)
			return errors.Join(err, scan.verify(first, last))
		}},
		{"scan", func(slot cluster.Slot, key []byte) error {
			_, _, err := e.Scan(slot, nil, key, 10, 1<<20)
			return err
		}},
	}
	for _, op := range ops {
		b.Run(op.name, func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				key := []byte(keys[i%len(keys)])
				check(b, op.do(cluster.KeySlot(key), key))
			}
		})
	}
}
