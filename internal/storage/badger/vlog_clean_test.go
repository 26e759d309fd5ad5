//go:build heavy

package badger

import (
	"fmt"
	"io"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage/badger/vlog"
	"github.com/hessonite/kv/internal/storage/crypt"
)

// After a restart, the value logs can still be renewed one after the other. So it takes little
// space to free a lot.
func TestRenewAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const logs = 5
		o := Options{Dir: t.TempDir(), MinFree: logSize, Hooks: logsOf(logSize)}
		others := smallDisk(&o, 20*logSize)
		l := &longValues{t: t, e: openAt(t, o), want: map[string][]byte{}}
		n := 0
		for ; taken(t, l.e) < logs*logSize; n++ {
			l.write(fmt.Sprint("k", n), largeValue)
			check(t, l.e.Flush(t.Context()))
			if n%20 == 0 {
				time.Sleep(2 * renewEvery)
			}
		}
		check(t, l.e.Close())
		var err error
		l.e, err = openCheap(t.Context(), o)
		check(t, err)
		free, err := o.Hooks.Free()
		check(t, err)
		others.Add(free - 2*o.MinFree - logSize*3/4)
		for i := range n {
			if i%3 > 0 {
				l.write(fmt.Sprint("k", i), 0)
			}
		}
		before := taken(t, l.e)
		time.Sleep(time.Minute)
		if now := taken(t, l.e); now > before*2/3 {
			t.Errorf("a third of %d MiB lives, and after a minute the logs take %d MiB",
				before>>20, now>>20)
		}
		l.verify()
		check(t, l.e.Close())
	})
}

// Old values that never change do not shield the garbage in newer logs, and are not written again.
func TestGarbageBehindColdValues(t *testing.T) {
	for name, keys := range map[string]crypt.Keys{"plain": nil, "encrypted": keysOf(1)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := openTest(t, Options{Dir: t.TempDir(), MinFree: -1, Keys: keys,
					Hooks: logsOf(1 << 20)})
				l := &longValues{t: t, e: e, want: map[string][]byte{}}
				for i := range 1200 {
					if i < 640 || i%16 == 0 {
						l.write(fmt.Sprint("cold", i), 16<<10)
					} else {
						l.write("hot", 16<<10)
					}
					check(t, e.Flush(t.Context()))
				}
				time.Sleep(5 * renewEvery)
				if got := taken(t, e); got > 14<<20 {
					t.Errorf("11 MiB are live, and the logs take %d MiB", got>>20)
				}
				_, err := os.Stat(vlog.Path(storeDir(e), 1))
				check(t, err)
				l.verify()
			})
		})
	}
}

// A log with a damaged live value stays, and goes once that key is deleted. The values behind the
// damage outlast both.
func TestCleaningOfADamagedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openTest(t, Options{Dir: t.TempDir(), MinFree: -1, Hooks: logsOf(1 << 20)})
		l := &longValues{t: t, e: e, want: map[string][]byte{}}
		for _, key := range append([]string{"bad", "behind"}, slices.Repeat([]string{"hot"}, 200)...) {
			l.write(key, 16<<10)
			check(t, e.Flush(t.Context()))
		}
		first := vlog.Path(storeDir(e), 1)
		flipBit(t, first, vlog.HeaderSize+4) // in the length of the first value
		time.Sleep(time.Minute)
		if _, err := os.Stat(first); err != nil || taken(t, e) > 2<<20 {
			t.Errorf("the logs take %d bytes; the damaged one: %v", taken(t, e), err)
		}
		wantDamage(t, e.Damage(), `"bad"`)
		l.write("bad", 0)
		time.Sleep(time.Minute)
		if _, err := os.Stat(first); err == nil || e.Damage() != nil {
			t.Errorf("the damaged log: %v; the damage: %v", err, e.Damage())
		}
		l.verify()
	})
}

// liveLong returns what renews the live values of the first log.
func liveLong(t *testing.T, e *Engine) []*badger.Entry {
	r := renewal{e: e, c: e.cur.Load()}
	f, err := os.Open(vlog.Path(storeDir(e), 1))
	check(t, err)
	defer f.Close()
	log, err := io.ReadAll(io.LimitReader(f, 1<<20))
	check(t, err)
	_, _, err = vlog.Walk(log, r.visit)
	check(t, err)
	return r.found
}
