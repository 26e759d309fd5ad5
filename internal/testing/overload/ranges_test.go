//go:build heavy

package overload

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/kvtest"
)

// scanRanges scans so many ranges, of which no two touch.
func scanRanges(tx *kv.ReadTx, ranges int) error {
	for i := range ranges {
		for _, err := range tx.Scan(fmt.Appendf(nil, "{t}%02d/", i)) {
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// fillRanges fills the table of a primary with open transactions that have so many ranges each.
func fillRanges(t *testing.T, primary *kv.Node, each int) (end func()) {
	var wg sync.WaitGroup
	over := make(chan struct{})
	for range conflict.MaxRanges / each {
		wg.Go(func() {
			err := primary.ReadTransact(t.Context(), func(tx *kv.ReadTx) error {
				err := scanRanges(tx, each)
				<-over
				return err
			})
			if err != nil {
				t.Errorf("an open transaction got %v", err)
			}
		})
	}
	time.Sleep(10 * time.Millisecond)
	return func() {
		close(over)
		wg.Wait()
	}
}

// smallScans are calls that need one range.
var smallScans = map[string]func(context.Context, *kv.Node) error{
	"Transact": func(ctx context.Context, n *kv.Node) error {
		return n.Transact(ctx, func(tx *kv.Tx) error {
			tx.Set(hot, nil)
			return scanRanges(&tx.ReadTx, 1)
		})
	},
	"Snapshot": func(ctx context.Context, n *kv.Node) error {
		return n.Snapshot(ctx, nil, func(tx *kv.ReadTx) error { return scanRanges(tx, 1) })
	},
}

func TestSmallScanPassesTransactionsWithManyRanges(t *testing.T) {
	onHosts(t, 0, func(t *testing.T, _ *kvtest.Hosts, primary, other *kv.Node) {
		for name, scan := range smallScans {
			end := fillRanges(t, primary, 64)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := scan(ctx, other); err != nil {
				t.Errorf("%s got %v", name, err)
			}
			cancel()
			end()
		}
		if s := primary.Status().Overload; s.Cause != "ranges" || s.Refused["ranges"] != 2 {
			t.Errorf("got %+v, want two runs that were broken for their ranges", s)
		}
	})
}

func TestCallThatFindsNoRoomForItsRangeSaysSo(t *testing.T) {
	onHosts(t, 0, func(t *testing.T, _ *kvtest.Hosts, primary, other *kv.Node) {
		defer fillRanges(t, primary, 2)()
		for name, scan := range smallScans {
			for _, n := range []*kv.Node{primary, other} {
				ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
				err := scan(ctx, n)
				if !errors.Is(err, kv.ErrOverloaded) || !strings.Contains(err.Error(), "ranges") {
					t.Errorf("%s got %v", name, err)
				}
				cancel()
			}
		}
	})
}

// They do not break each other in turn, although each takes long.
func TestTooManyLargeTransactionsAllEnd(t *testing.T) {
	onHosts(t, 0, func(t *testing.T, _ *kvtest.Hosts, primary, _ *kv.Node) {
		took, err := atOnce(3*conflict.MaxRanges/64, 2*time.Second, func(ctx context.Context) error {
			return primary.ReadTransact(ctx, func(tx *kv.ReadTx) error {
				if err := scanRanges(tx, 64); err != nil {
					return err
				}
				time.Sleep(100 * time.Millisecond)
				_, err := tx.GetMany([][]byte{hot})
				return err
			})
		})
		t.Log("they took", took)
		must(t, err)
	})
}
