//go:build heavy

package badger

import (
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// largeMember returns a member that counts as large, just after a start.
func largeMember(t *testing.T) *Engine {
	o := beforePowerLoss(t)
	o.Member, o.Hooks.QuickKeys, o.Hooks.QuickTables = true, 1, 1
	e := openTest(t, o)
	setAll(t, e, numbered("{x}%03d", 0, 300), strings.Repeat("v", 100))
	return restarted(t, e, false)
}

// openDamaged opens a copy of a store, with a flipped bit in the middle of its data.
func openDamaged(t *testing.T, o Options) (*Engine, error) {
	o.Dir = copyOf(t, o.Dir)
	flipBit(t, files(t, o.Dir, "*.sst")[0], 20_000)
	return openCheap(t.Context(), o)
}

func TestLargeStoreOpensBeforeItsTablesAreVerified(t *testing.T) {
	for _, killed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			e := largeMember(t)
			if !killed {
				check(t, e.Close())
			}
			e, err := openDamaged(t, e.o)
			check(t, err)
			time.Sleep(2 * scrubAfter)
			wantDamage(t, e.Fault(), ".sst")
			_ = e.Close()
			_, err = openCheap(t.Context(), e.o)
			wantDamage(t, err, ".sst")
		})
	}
}

// A damaged table may be what ends the process, each time before the scrub has found it.
func TestSecondCrashMakesOpenVerifyEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := restarted(t, largeMember(t), true)
		if _, err := openDamaged(t, e.o); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("after a second crash: got %v, want damage", err)
		}
		time.Sleep(2 * scrubAfter)
		e, err := openDamaged(t, e.o)
		if err != nil {
			t.Fatalf("after the scrub, a crash is the first one again: got %v", err)
		}
		_ = e.Close()
	})
}

// A recovery gives each key what it had at the safe position. That is in a table which Open has not
// verified, and a flipped bit there must not make it delete the key.
func TestRecoveryVerifiesWhatItRestores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name, value = "{x}150 balance", "one thousand"
		o := beforePowerLoss(t)
		o.Hooks.QuickKeys, o.Hooks.QuickTables = 1, 1
		e := openTest(t, o)
		setAll(t, e, numbered("{x}%03d", 0, 300), strings.Repeat("v", 100))
		setAll(t, e, []string{name}, value)
		e = restarted(t, e, false)
		check(t, e.do(func(c *content) error { // as a renewal does, which no journal repeats
			b, txn := c.begin(), c.read(c.seq)
			defer b.discard()
			defer txn.Discard()
			key := layout.Key(nil, cluster.KeySlot([]byte(name)), []byte(name))
			return errors.Join(b.restore(txn, key, false), b.commitBase(c.base.LSN))
		}))
		o.Dir = copyOf(t, o.Dir)
		table := files(t, o.Dir, "*.sst")[0]
		b, err := os.ReadFile(table)
		check(t, err)
		flipBit(t, table, strings.LastIndex(string(b[:strings.Index(string(b), value)]), "ance"))
		if got, err := valueOfKey(openTest(t, o), name); got != value {
			t.Errorf("got %q, %v; want %q", got, err, value)
		}
	})
}

func TestLongCheckLogsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log lines
		progress := (&Engine{log: hclog.New(&hclog.LoggerOptions{Output: &log})}).logCheck()
		for done := range int64(12) {
			progress(done, 20)
			time.Sleep(time.Second)
		}
		if log.count("percent=25") != 1 || log.count("checking") != 2 {
			t.Errorf("got %d lines, want 2", log.count("checking"))
		}
	})
}
