package badger

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/synctest"
	"github.com/hessonite/kv/internal/testing/testsize"
)

// What is renewed goes to several value logs, and each of them can be renewed by itself later.
func TestRenewedLogsHaveEnds(t *testing.T) {
	logSize := testsize.Pick[int64](8<<20, 8<<20, valueLogSize)
	e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1, Hooks: logsOf(logSize)})
	l := &longValues{t: t, e: e, want: map[string][]byte{}}
	for n := 0; taken(t, e) < 3*logSize; n++ {
		l.write(fmt.Sprint("k", n), largeValue)
		check(t, e.Flush(t.Context()))
	}
	c := e.cur.Load()
	r := &renewal{of: c}
	_, newest, err := finishedLogs(c.dir)
	check(t, err)
	check(t, e.noteEnds(r, newest))
	check(t, e.renewUpTo(r, c.readSeq.Load()))
	if len(r.ends) < 3 {
		t.Errorf("the ends are %v", r.ends)
	}
	l.verify()
	check(t, e.Close())
}

// After a loss of power, the number of a value log that was lost is used again. So what was known
// about it is forgotten. It is also forgotten if the data came from a copy.
func TestEndsAreForgotten(t *testing.T) {
	boot := "a"
	o := Options{Dir: t.TempDir(), MinFree: -1, Hooks: Hooks{BootID: func() string {
		return boot
	}, FileID: func(string) string { return "f" }}}
	e := openAt(t, o)
	lsn := cluster.LSN(0)
	put(t, e, &lsn, "k", 9000)
	check(t, e.noteEnds(&renewal{of: e.cur.Load()}, 1))
	died := filepath.Join(t.TempDir(), "died")
	check(t, dircopy.Copy(o.Dir, died))
	check(t, e.Close())
	o.Dir = died
	for _, next := range []string{"a", "b"} {
		boot = next
		e, err := openCheap(t.Context(), o)
		check(t, err)
		ends := vlog.DecodeEnds(e.cur.Load().id, e.dir.Ends())
		if (len(ends) == 0) != (next == "b") {
			t.Errorf("boot %s: the ends are %v", next, ends)
		}
		died = filepath.Join(t.TempDir(), "died")
		check(t, dircopy.Copy(o.Dir, died))
		check(t, e.Close())
		o.Dir = died
	}
}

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
