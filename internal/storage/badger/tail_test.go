//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/logentry"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/dircopy"
)

// tailOf returns the records of the tail above an LSN, read in small pieces.
func tailOf(t *testing.T, e *Engine, after cluster.LSN) (recs []record.Record, ok bool) {
	t.Helper()
	for {
		b, ok := e.ReadTail(after, e.Base().LSN, 5000)
		if len(b) == 0 {
			return recs, ok
		}
		for size := 0; len(b) > 0; b = b[size:] {
			var err error
			after, recs, size, err = logentry.Decode(b, recs)
			check(t, err)
		}
	}
}

// The tail has the entries as they were applied, after a kill and after Close. It ends where the
// data is no longer what the log has made of it.
func TestTailOutlastsRestarts(t *testing.T) {
	o := beforePowerLoss(t)
	e, s := openAt(t, o), script{seed: 1, keys: 50, long: true}
	var want []record.Record
	for _, killed := range []bool{true, false, true} {
		for range 30 {
			lsn := cluster.LSN(1)
			if len(want) > 0 {
				lsn = want[len(want)-1].LSN + 1
			}
			recs := s.entry(lsn)
			recs[0].Write = record.WriteID{Sender: 7, Number: uint64(lsn)}
			recs[0].Expired = recs[0].Tombstone
			check(t, applyEntry(e, lsn, recs))
			want = append(want, recs...)
		}
		check(t, e.Flush(t.Context()))
		if killed {
			o.Dir = copyOf(t, o.Dir)
		}
		check(t, e.Close())
		e = openAt(t, o)
		if got, _ := tailOf(t, e, 0); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("killed: %v; the tail differs, with %d records of %d", killed, len(got),
				len(want))
		}
	}
	check(t, e.DropSlots(cluster.AllSlots()))
	if floor, _ := e.TailFloor(); floor != 90 {
		t.Errorf("after DropSlots the tail reaches back to %d", floor)
	}
	check(t, e.Close())
}

func TestTailIsTrimmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(1 << 40)
		o := Options{Dir: t.TempDir(), JournalBytes: 30 << 20}
		o.Hooks.Free = func() (int64, error) { return free.Load(), nil }
		e, lsn := openAt(t, o), cluster.LSN(0)
		defer e.Close()
		for range 41 {
			put(t, e, &lsn, "k", 1<<20)
		}
		expect := func(want cluster.LSN) {
			t.Helper()
			sleepAndSettle(2 * safeAfter)
			_, reaches := e.ReadTail(want-1, lsn, 1)
			if floor, _ := e.TailFloor(); floor != want || reaches {
				t.Errorf("the tail reaches back to %d, want %d", floor, want)
			}
		}
		expect(16) // a segment has eight
		free.Store(defaultMinFree * 3 / 2)
		expect(40)
	})
}

// A release without a journal may write to a directory that was closed. Its writes stay.
func TestDirectoryThatAnEarlierReleaseHasUsed(t *testing.T) {
	o := beforePowerLoss(t)
	e, lsn := openAt(t, o), cluster.LSN(0)
	put(t, e, &lsn, "k", 10)
	check(t, e.Close())
	before := copyOf(t, o.Dir)
	e = openAt(t, o)
	put(t, e, &lsn, "k", 20)
	killed := copyOf(t, o.Dir)
	check(t, e.Close())
	withoutJournal(t, killed)
	for _, path := range files(t, o.Dir, "*.journal") {
		check(t, os.Remove(path))
	}
	for _, dir := range []string{o.Dir, killed} {
		for _, path := range slices.Concat(files(t, before, "*.journal"), files(t, before, "SAFE")) {
			to := dir + strings.TrimPrefix(path, before)
			check(t, errors.Join(os.RemoveAll(to), dircopy.File(path, to)))
		}
		o.Dir = dir
		e := openTest(t, o)
		got, _, err := e.Get(cluster.KeySlot([]byte("k")), []byte("k"), nil)
		if floor, _ := e.TailFloor(); len(got.Value) != 20 || floor != 2 {
			t.Errorf("the value has %d bytes, and the tail begins after %d: %v",
				len(got.Value), floor, err)
		}
	}
}

// A replica that cannot get its entries must be sent a delta next time.
func TestTailThatCannotBeReadIsGivenUp(t *testing.T) {
	e, lsn := openTest(t, Options{MinFree: -1}), cluster.LSN(0)
	put(t, e, &lsn, "k", 10)
	segment := files(t, e.o.Dir, "*.journal")[0]
	check(t, errors.Join(os.Remove(segment), os.Mkdir(segment, 0o700)))
	_, ok := e.ReadTail(0, lsn, 100)
	if floor, _ := e.TailFloor(); ok || floor != lsn {
		t.Errorf("the tail is read: %v; it begins after %d", ok, floor)
	}
}
