//go:build heavy

package txnsim

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
)

// A reader that does not yield keeps the processor for at least 10 ms in each turn. The median
// stays far below that, however often the machine stalls.
func TestReaderThatNeverPausesLetsOthersRun(t *testing.T) {
	testkit.RealTime(t)
	ctx, key := t.Context(), []byte("{k}")
	n, err := kv.Open(ctx, kv.Options{Dir: t.TempDir()})
	testcluster.Must(t, err)
	defer n.Close()
	notes := kvtable.New("notes", func(n note) kvtable.Key { return kvtable.K(n.Tenant, n.ID) },
		kvtable.Options[note]{Partitioned: true})
	testcluster.Must(t, notes.Prepare(ctx, n))
	testcluster.Must(t, n.Transact(ctx, func(tx *kv.Tx) error {
		tx.Set(key, nil)
		return notes.Put(tx, note{Tenant: "t"})
	}))
	drop := func(_ any, err error) error { return err }
	inSnapshot := func(read reading) func(context.Context) error {
		return func(until context.Context) error {
			return n.Snapshot(ctx, key, func(tx *kv.ReadTx) (err error) {
				for err == nil && until.Err() == nil {
					_, err = read(tx, key)
				}
				return err
			})
		}
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for name, read := range map[string]func(context.Context) error{
		"Get":     func(context.Context) error { return drop(n.Get(ctx, key)) },
		"Lookup":  func(context.Context) error { return drop(n.Lookup(ctx, key)) },
		"GetMany": func(context.Context) error { return drop(byGetMany(n.Reader(ctx), key)) },
		"Scan":    func(context.Context) error { return drop(byScan(n.Reader(ctx), key)) },
		"Count":   func(context.Context) error { return drop(n.Count(ctx, key)) },
		"List": func(context.Context) error {
			return drop(notes.List(n.Reader(ctx), kvtable.Query{Prefix: kvtable.K("t")}))
		},
		"ReadTransact": func(context.Context) error {
			return n.ReadTransact(ctx, func(tx *kv.ReadTx) error { return drop(tx.Get(key)) })
		},
		"Get in a snapshot":  inSnapshot(byGet),
		"Scan in a snapshot": inSnapshot(byScan),
	} {
		turn, err := medianTurn(ctx, read)
		if err != nil || turn > 8*time.Millisecond {
			t.Errorf("%s keeps the processor for %v: %v", name, turn, err)
		}
	}
}

// medianTurn returns how long a yield takes beside a goroutine that calls read without a pause.
func medianTurn(ctx context.Context, read func(until context.Context) error) (time.Duration, error) {
	until, stop := context.WithCancel(ctx)
	var reader sync.WaitGroup
	var err error
	reader.Go(func() {
		for err == nil && until.Err() == nil {
			err = read(until)
		}
	})
	turns := make([]time.Duration, 51)
	for i := range turns {
		began := time.Now()
		runtime.Gosched()
		turns[i] = time.Since(began)
	}
	stop()
	reader.Wait()
	slices.Sort(turns)
	return turns[len(turns)/2], err
}
