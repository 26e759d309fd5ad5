//go:build heavy

package overload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

func onOneNode(t *testing.T, f func(t *testing.T, n *kv.Node)) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{})
		must(t, err)
		defer n.Close()
		f(t, n)
	})
}

// beginScans begins a transaction, scans some prefixes, and leaves it open.
func beginScans(t *testing.T, n *kv.Node, prefixes ...string) (*kv.OpenTx, error) {
	tx, err := n.Begin(t.Context())
	must(t, err)
	for _, prefix := range prefixes {
		for _, err := range tx.Scan([]byte(prefix)) {
			if err != nil {
				tx.Rollback()
				return nil, err
			}
		}
	}
	tx.Set([]byte("written"), nil) // so Commit checks the scans
	return tx, nil
}

// forget leaves transactions open that have one range each, of which no two overlap.
func forget(t *testing.T, n *kv.Node, count int) (all []*kv.OpenTx) {
	for i := range count {
		tx, err := beginScans(t, n, fmt.Sprintf("forgotten/%d/", i))
		must(t, err)
		all = append(all, tx)
	}
	return all
}

func TestFloodOnOneRangeLeavesRoomForOthers(t *testing.T) {
	onOneNode(t, func(t *testing.T, n *kv.Node) {
		for range conflict.MaxRanges {
			_, err := beginScans(t, n, "loud/")
			must(t, err)
		}
		quiet, err := beginScans(t, n, "a/", "c/", "e/", "g/", "i/")
		must(t, err)
		if _, err := beginScans(t, n, "loud/"); !errors.Is(err, kv.ErrConflict) {
			t.Errorf("one more of the flood got %v", err)
		}
		must(t, quiet.Commit())
	})
}

func TestForgottenTransactionsYieldTheirRanges(t *testing.T) {
	testkit.Slow(t)
	onOneNode(t, func(t *testing.T, n *kv.Node) {
		all := forget(t, n, conflict.MaxRanges+conflict.ReserveRanges)
		if _, err := beginScans(t, n, "other/"); !errors.Is(err, kv.ErrConflict) {
			t.Errorf("a scan beyond the reserve got %v", err)
		}
		time.Sleep(conflict.StaleAfter + time.Second)
		for name, scan := range smallScans {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if err := scan(ctx, n); err != nil {
				t.Errorf("%s got %v", name, err)
			}
			cancel()
		}
		if err := all[0].Commit(); !errors.Is(err, kv.ErrConflict) {
			t.Errorf("the oldest transaction got %v", err)
		}
		must(t, all[2].Commit())
	})
}

func TestOldTransactionsStayWhileThereIsRoom(t *testing.T) {
	onOneNode(t, func(t *testing.T, n *kv.Node) {
		all := forget(t, n, conflict.MaxRanges-1)
		time.Sleep(conflict.StaleAfter + time.Second)
		must(t, smallScans["Transact"](t.Context(), n))
		must(t, all[0].Commit())
	})
}

func TestQuietTenantsBesideAFloodOnASequence(t *testing.T) {
	testkit.Slow(t)
	type ticket struct {
		Org string
		No  int64
	}
	kvtest.Bubble(t, func(t *testing.T) {
		tickets := kvtable.New("tickets", func(t ticket) kvtable.Key { return kvtable.K(t.Org, t.No) },
			kvtable.Options[ticket]{Partitioned: true})
		numbers := kvtable.NewSequence("numbers", tickets)
		c := kvtest.NewHosts(t, 1,
			kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Parts = []kv.Part{tickets} }))
		c.Settle()
		const flush = 4 * time.Millisecond
		c.SlowDisk(0, flush)
		ctx, stop := context.WithCancel(t.Context())
		add := func(org string) error {
			return c.Node(0).Transact(ctx, func(tx *kv.Tx) error {
				no, err := numbers.Next(tx, kvtable.K(org))
				if err != nil {
					return err
				}
				return tickets.Insert(tx, ticket{org, no})
			})
		}
		var loud sync.WaitGroup
		defer loud.Wait()
		defer stop()
		for range 3 * conflict.MaxRanges / 2 {
			loud.Go(func() {
				for ctx.Err() == nil {
					if add("loud") != nil {
						time.Sleep(time.Second) // a client that was turned away
					}
				}
			})
		}
		for began := time.Now(); c.Node(0).Status().Overload.Refused["ranges"] == 0; {
			if time.Since(began) > time.Second {
				t.Fatal("the flood has not used up the ranges")
			}
			time.Sleep(10 * time.Millisecond)
		}
		for i := range 10 {
			began := time.Now()
			must(t, add(fmt.Sprint("quiet", i)))
			if took := time.Since(began); took > 10*flush {
				t.Fatalf("a quiet tenant's call took %v, and a flush takes %v", took, flush)
			}
		}
	})
}
