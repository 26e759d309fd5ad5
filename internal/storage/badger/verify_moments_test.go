//go:build heavy

package badger

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// These tests flip a bit at a moment at which a check could miss it. The bit is in the key
// "balance", so an unverified read finds no such key.

var (
	balanceSlot = cluster.KeySlot([]byte("balance"))
	balanceKey  = layout.Key(nil, balanceSlot, []byte("balance"))
)

const balance = "1000 coins"

// balanceFlip returns a function that flips that bit, in the one table that has the entry.
func balanceFlip(t *testing.T, dir string) (flip func()) {
	t.Helper()
	for _, table := range files(t, dir, "*.sst") {
		content, err := os.ReadFile(table)
		check(t, err)
		if value := bytes.Index(content, []byte(balance)); value >= 0 {
			return func() { flipBit(t, table, bytes.LastIndex(content[:value], []byte("ance"))) }
		}
	}
	t.Fatal("no table has the balance")
	return nil
}

// closedWithBalance returns the options of a closed store with so many tables on level 0. The first
// one has the balance. With four, a compaction is due.
func closedWithBalance(t *testing.T, member bool, tables int) Options {
	o := Options{Dir: t.TempDir(), Node: "node", MinFree: -1, Member: member}
	e := openAt(t, o)
	setAll(t, e, []string{"balance"}, balance)
	check(t, e.Close())
	for range tables - 1 { // no time passes, so no compaction begins
		e, err := openCheap(t.Context(), o)
		check(t, err)
		setAll(t, e, []string{"other"}, "value")
		check(t, e.Close())
	}
	return o
}

func openToFail(t *testing.T, o Options) *Engine {
	t.Helper()
	e, err := openCheap(t.Context(), o)
	check(t, err)
	t.Cleanup(func() { _ = e.Close() }) // it reports the fault
	return e
}

// cue runs a function when Badger first logs a message, before the monitor hears of that.
type cue struct {
	badger.Logger
	message string
	once    sync.Once
	run     func()
}

func withCue(o Options, message string, run func()) Options {
	o.Hooks.Badger = func(o badger.Options) badger.Options {
		return smallSizes(o).WithLogger(&cue{Logger: o.Logger, message: message, run: run})
	}
	return o
}

func (c *cue) hear(format string) {
	if format == c.message {
		c.once.Do(c.run)
	}
}

func (c *cue) Debugf(format string, args ...any) {
	c.hear(format)
	c.Logger.Debugf(format, args...)
}

func (c *cue) Infof(format string, args ...any) {
	c.hear(format)
	c.Logger.Infof(format, args...)
}

// firstCompaction is the time within which Badger begins a compaction that is due at Open.
const firstCompaction = 2 * time.Second

func readBalance(e *Engine) error {
	_, _, err := e.cur.Load().get(balanceKey, nil)
	return err
}

func scanBalance(e *Engine) error {
	_, _, err := e.Scan(balanceSlot, nil, nil, 10, 1<<20)
	return err
}

// eachRead runs a test for a lookup and for a scan, each in a bubble.
func eachRead(t *testing.T, test func(t *testing.T, read func(*Engine) error)) {
	for name, read := range map[string]func(*Engine) error{
		"lookup": readBalance, "scan": scanBalance,
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, read) }) })
	}
}

// withYoungTable returns a member whose balance is in a table that no check has seen yet.
func withYoungTable(t *testing.T) *Engine {
	e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1, Member: true})
	t.Cleanup(func() { _ = e.Close() }) // it reports the fault
	setAll(t, e, []string{"balance"}, balance)
	check(t, e.catchUp())
	c := e.cur.Load()
	filler := make([]byte, 64<<10) // in keys, because long values go to a log
	for n := 0; len(c.db.Tables()) == 0; n++ {
		check(t, e.doOn(c, func() error {
			b := c.begin()
			defer b.discard()
			key := slices.Concat(layout.PadPrefix, []byte{byte(n)}, filler[:60_000])
			return errors.Join(b.erase(key), b.commitBase(c.base.LSN))
		}))
		synctest.Wait()
	}
	if c.reads.Highest() > 0 {
		t.Fatal("the checks know the table already")
	}
	return e
}

func TestReadOfAYoungTableIsVerified(t *testing.T) {
	eachRead(t, func(t *testing.T, read func(*Engine) error) {
		e := withYoungTable(t)
		balanceFlip(t, e.o.Dir)()
		wantDamage(t, read(e), ".sst")
	})
}

func TestDamageDuringALookup(t *testing.T) {
	for _, how := range []string{"member", "alone", "mended by another reader"} {
		synctest.Test(t, func(t *testing.T) {
			e := openToFail(t, closedWithBalance(t, how == "member", 1))
			c, flip := e.cur.Load(), balanceFlip(t, e.o.Dir)
			txn := c.read(latest)
			defer txn.Discard()
			var found []error
			err := c.verifyLookup(balanceKey, latest, func() {
				if len(found) == 0 {
					flip()
				}
				_, err := txn.Get(balanceKey)
				found = append(found, err)
				if how == "mended by another reader" {
					check(t, c.verifyTables(guard.Keys{}, nil))
				}
			})
			if how == "member" {
				wantDamage(t, err, ".sst")
			} else if err != nil || !slices.Equal(found, []error{badger.ErrKeyNotFound, nil}) {
				t.Errorf("%s: got %v, after the results %v", how, err, found)
			}
		})
	}
}

// The blocks that the iterator has read are sound again, or no longer a part of the database.
func TestDamageDuringAScan(t *testing.T) {
	for _, how := range []string{"mended by another reader", "in a replaced table"} {
		synctest.Test(t, func(t *testing.T) {
			e := openToFail(t, closedWithBalance(t, false, 4))
			c, flip := e.cur.Load(), balanceFlip(t, e.o.Dir)
			txn := c.read(latest)
			defer txn.Discard()
			scan, err := c.beginScan(balanceKey, false)
			check(t, err)
			it := txn.NewIterator(badger.IteratorOptions{})
			defer it.Close()
			if how == "in a replaced table" {
				time.Sleep(firstCompaction)
				check(t, scan.verify(balanceKey, balanceKey))
			}
			flip()
			if it.Seek(balanceKey); bytes.Equal(it.Item().Key(), balanceKey) {
				t.Fatalf("%s: the iterator has not met the damage", how)
			}
			check(t, c.verifyTables(guard.Keys{}, nil))
			wantDamage(t, scan.verify(balanceKey, it.Item().Key()), "read again")
		})
	}
}

// The entry has no checksum of its own, and the number of keys is right.
func TestDamageDuringACapture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{Dir: t.TempDir(), MinFree: -1, Member: true}
		e := openAt(t, o)
		setAll(t, e, []string{"balance"}, "outdated")
		check(t, e.Close())
		e = openToFail(t, o)
		p, err := e.Capture(balanceSlot.Shard(), storage.CaptureRequest{})
		check(t, err)
		defer p.Close()
		check(t, p.(*capture).open())
		table := files(t, o.Dir, "*.sst")[0]
		content, err := os.ReadFile(table)
		check(t, err)
		flipBit(t, table, bytes.Index(content, []byte("outdated")))
		_, err = p.Next()
		wantDamage(t, err, ".sst")
	})
}

// The state cache must not take what a pass has not verified yet.
func TestPassOverDamageLeavesNoState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, table := withTwoTables(t, Options{MinFree: -1}, numbered("{x}%03d", 0, 400),
			strings.Repeat("v", 100))
		defer e.Close()
		content, err := os.ReadFile(table)
		check(t, err)
		flipBit(t, table, bytes.LastIndex(content, []byte("vvv")))
		passed := 0
		shard := cluster.KeySlot([]byte("{x}")).Shard()
		wantDamage(t, e.eachKnown(shard, func([]byte, layout.State) { passed++ }), "read again")
		if passed > 0 {
			t.Errorf("%d states have gone to the cache", passed)
		}
	})
}

func TestReadBetweenACompactionAndItsCheck(t *testing.T) {
	eachRead(t, func(t *testing.T, read func(*Engine) error) {
		installed, resume := make(chan struct{}), make(chan struct{})
		defer close(resume)
		e := openToFail(t, withCue(closedWithBalance(t, true, 4), guard.MsgDone, func() {
			close(installed)
			<-resume
		}))
		balanceFlip(t, e.o.Dir)()
		<-installed
		wantDamage(t, read(e), ".sst")
		wantDamage(t, read(e), ".sst") // the tables that are left show nothing
	})
}

func TestTableThatIsMendedAfterACompactionHasReadIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opened := make(chan *Engine, 1)
		e := openToFail(t, withCue(closedWithBalance(t, false, 4), guard.MsgHasRead, func() {
			check(t, (<-opened).cur.Load().verifyTables(guard.Keys{}, nil))
		}))
		opened <- e
		balanceFlip(t, e.o.Dir)()
		time.Sleep(firstCompaction)
		wantDamage(t, e.Fault(), datadir.TaintFile)
	})
}

func TestCompactionDuringOpenIsVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := closedWithBalance(t, true, 4)
		flip := balanceFlip(t, o.Dir)
		e, err := openCheap(t.Context(), withCue(o, "Set nextTxnTs to %d", func() {
			flip()
			time.Sleep(firstCompaction)
		}))
		if err == nil {
			time.Sleep(firstCompaction)
			_ = e.Close() // it reports the fault
		}
		refused(t, o, storage.ErrDamaged, datadir.TaintFile)
	})
}

func TestCompactionDuringCloseIsVerified(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			o := closedWithBalance(t, true, 4)
			flip := balanceFlip(t, o.Dir)
			e := openToFail(t, withCue(o, "Flushing memtable", func() {
				if damaged {
					flip()
				}
				time.Sleep(firstCompaction)
			}))
			setAll(t, e, []string{"other"}, "so that Close has a memtable to flush")
			check(t, e.Close())
			if n := e.cur.Load().monitor.Compactions(); n != 1 {
				t.Fatalf("%d compactions have run", n)
			}
			if damaged {
				refused(t, o, storage.ErrDamaged, datadir.TaintFile)
			} else if got, err := valueOfKey(openTest(t, o), "balance"); got != balance {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}

// A scan decrypts the damaged block before its check. No cache may keep that after the correction.
func TestCorrectionOfAnEncryptedBlockCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := numbered("{x}%03d", 0, 400)
		o := Options{MinFree: -1, Keys: keysOf(1)}
		o.Hooks.QuickKeys = 1 // so that Open reads no entry, and caches no block
		e, table := withTwoTables(t, o, keys, strings.Repeat("v", 100))
		defer e.Close()
		info, err := os.Stat(table)
		check(t, err)
		flipBit(t, table, int(info.Size()*3/4))
		scan := func() ([]storage.Entry, error) {
			page, _, err := e.Scan(cluster.KeySlot([]byte("x")), nil, nil, 1000, 1<<20)
			return page, err
		}
		_, err = scan()
		wantDamage(t, err, "")
		synctest.Wait() // Badger fills its caches in the background
		if page, err := scan(); err != nil || len(page) != len(keys) {
			t.Errorf("got %d of %d keys, %v", len(page), len(keys), err)
		}
	})
}
