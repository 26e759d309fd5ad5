//go:build heavy

package badger

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
	"github.com/hessonite/kv/internal/storage/record"
)

func (l *leaving) intent(n uint16, size int) record.Record {
	key := record.TxnKey(l.slot, record.Intent, n)
	return record.Record{Slot: l.slot, Key: key, Value: make([]byte, size)}
}

func (l *leaving) resolved(n uint16) record.Record {
	return record.Record{Slot: l.slot, Key: l.intent(n, 0).Key, Tombstone: true}
}

// wantIntents checks the numbers of the intents that an engine lists.
func wantIntents(t *testing.T, e *Engine, want ...uint16) {
	t.Helper()
	var got []uint16
	for _, k := range e.TxnKeys() {
		_, n, _ := record.ParseTxnKey(k.Slot, k.Key)
		got = append(got, n)
	}
	slices.Sort(got)
	if got = slices.Compact(got); !slices.Equal(got, want) {
		t.Fatalf("the intents %v are listed, want %v", got, want)
	}
}

func TestPendingIntentsAreListed(t *testing.T) {
	l := newLeaving(t, beforePowerLoss(t), 1, 10)
	l.write(l.intent(0, 10))
	check(t, l.Flush(t.Context()))
	gap := l.lsn + 1 // nothing is committed while an LSN is missing
	l.lsn++
	l.write(l.intent(1, 10))
	l.write(l.entry(1, 10))
	wantIntents(t, l.Engine, 0, 1)
	l.write(l.mark())
	l.write(l.intent(2, 10))
	wantIntents(t, l.Engine, 0, 2) // the first one is gone, but its end is not committed
	l.Skip(gap)
	check(t, l.Flush(t.Context()))
	wantIntents(t, l.Engine, 2)
	l.crash() // with the leftovers of the first two
	wantIntents(t, l.Engine, 2)
}

func TestIntentsAreListedAfterOpenAndSalvage(t *testing.T) {
	l := newLeaving(t, beforePowerLoss(t), 1, 10)
	for _, r := range []record.Record{
		l.intent(0, 10), l.intent(1, 10), l.intent(2, 2*layout.ValueThreshold), l.resolved(1),
	} {
		l.write(r)
	}
	check(t, l.Flush(t.Context()))
	o := afterPowerLoss(l.o, copyOf(t, l.o.Dir))
	store := filepath.Join(o.Dir, filepath.Base(storeDir(l.Engine)))
	check(t, os.Truncate(vlog.Path(store, 1), guard.LogHeader))
	wantIntents(t, openTest(t, afterPowerLoss(o, copyOf(t, o.Dir))), 0, 2)
	withoutJournal(t, o.Dir)
	salvaged := openTest(t, o)
	wantIntents(t, salvaged, 0)
	wantFormat(t, salvaged, txnFormat)

	check(t, l.Close())
	_, err := Inspect(t.Context(), l.o.Dir, secret(1))
	check(t, err)
	wantIntents(t, openTest(t, l.o), 0, 2)
}

// However an intent or its tombstone comes, earlier releases refuse the database from then on.
func TestIntentsRaiseTheFormat(t *testing.T) {
	for _, tombstone := range []bool{false, true} {
		l := newLeaving(t, beforePowerLoss(t), 1, 10)
		l.write(record.Record{Slot: l.slot, Key: record.ReceiptKey(l.slot, record.ReceiptID{})})
		l.has(1)
		wantFormat(t, l.Engine, layout.MetaFormat)
		r := l.resolved(0)
		if !tombstone {
			r = l.intent(0, 10)
			l.write(l.mark())
		}
		l.write(r)
		check(t, l.Flush(t.Context()))
		wantFormat(t, l.Engine, txnFormat)

		e := openTest(t, Options{MinFree: -1})
		st, err := e.Stage(fullPlan(l.Base().History))
		check(t, err)
		for s := range cluster.AllSlots().Shards() {
			stageShard(t, st, l.Engine, s, storage.StageFull, storage.CaptureRequest{})
		}
		check(t, st.Install(l.lsn))
		wantFormat(t, e, txnFormat)

		l.write(l.mark()) // needs less, and the format never falls
		l.has(0)
		wantFormat(t, l.Engine, txnFormat)
	}
}

// The format rises when an install is decided, because any release would finish that.
func TestStagedIntentSurvivesACrash(t *testing.T) {
	for _, at := range []string{"install: decided", "install: conclude"} {
		l := newLeaving(t, beforePowerLoss(t), 3, 10)
		st, err := l.Stage(storage.StagePlan{History: l.Base().History})
		check(t, err)
		check(t, st.ApplyLog(l.lsn+1, []record.Record{l.intent(7, 10)}))
		wantFormat(t, l.Engine, layout.MetaFormat)
		l.o.Hooks.Step = func(step string) error {
			if step == at {
				return storage.ErrDisk
			}
			return nil
		}
		if err := st.Install(l.lsn + 1); err == nil {
			t.Fatalf("no crash at %q", at)
		}
		wantFormat(t, l.Engine, txnFormat)
		l.o.Hooks.Step = nil
		l.crash()
		wantIntents(t, l.Engine, 7)
	}
}

func TestLaterFormatIsRefused(t *testing.T) {
	l := newLeaving(t, beforePowerLoss(t), 1, 10)
	check(t, l.do(func(c *content) error {
		b := c.begin()
		defer b.discard()
		return errors.Join(b.raiseFormat(txnFormat+1), b.commitBase(c.base.LSN))
	}))
	check(t, l.Close())
	if e, err := openCheap(t.Context(), l.o); !errors.Is(err, storage.ErrDamaged) {
		t.Fatal(err, e.Close())
	}
}
