//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// An install fails, more is staged, and the next try succeeds. A delta since an earlier point has
// everything.
func TestDeltaAfterAnInstallThatFailed(t *testing.T) {
	testkit.Slow(t)
	var broken atomic.Bool
	o := Options{Node: "node", Dir: t.TempDir(), MinFree: -1}
	o.Hooks.Step = func(step string) error {
		if broken.Load() && step == "switch: before" {
			return errors.New("no room")
		}
		return nil
	}
	e, err := openCheap(t.Context(), o)
	check(t, err)
	defer e.Close()
	st, err := e.Stage(fullPlan(buildHistory(t)))
	check(t, err)
	of := func(key string) record.Record {
		return record.Record{
			LSN: buildLSN, Slot: cluster.KeySlot([]byte(key)), Key: []byte(key), Value: []byte("v"),
		}
	}
	want := of("wanted")
	first := want.Slot.Shard()
	for s := range cluster.NumShards {
		var recs []record.Record
		if cluster.Shard(s) == first {
			recs = []record.Record{want}
		}
		check(t, bring(st, cluster.Shard(s), recs))
	}
	broken.Store(true)
	if st.Install(buildLSN) == nil {
		t.Fatal("installed")
	}
	broken.Store(false)
	stageAtLength(t, st, first)
	check(t, st.Install(buildLSN))
	c, err := e.Capture(first, storage.CaptureRequest{Above: buildLSN / 2})
	check(t, err)
	defer c.Close()
	if b, err := c.Next(); err != nil || b.Entries != 1 {
		t.Errorf("the delta holds %d entries, %v", b.Entries, err)
	}
}

// A pass finds that too little of the value logs is dead to renew the rest. Then the disk gets
// full, and it is worth it.
func TestFullDiskRenewsMore(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const soon = 10 * renewEvery
		o := Options{Dir: t.TempDir(), MinFree: 2 * logSize, Hooks: logsOf(logSize)}
		others := smallDisk(&o, 10*logSize)
		l := &longValues{t: t, e: openAt(t, o), want: map[string][]byte{}}
		for i := range 170 {
			l.write(fmt.Sprint("k", i), largeValue)
			synctest.Wait() // a value log ends only between batches, so each value gets its own
		}
		for i := range 170 {
			if i%12 >= 5 { // 42 % are live
				l.write(fmt.Sprint("k", i), 0)
			}
		}
		check(t, l.e.Flush(t.Context()))
		time.Sleep(soon)
		free, err := o.Hooks.Free()
		check(t, err)
		others.Store(free - logSize*15/4) // now writes are refused
		time.Sleep(soon)
		if n := taken(t, l.e); n > logSize*3/2 {
			t.Errorf("the disk is full, and the value logs take %d bytes", n)
		}
		l.verify()
		check(t, l.e.Close())
	})
}
