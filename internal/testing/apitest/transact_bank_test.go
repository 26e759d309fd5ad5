//go:build heavy

package apitest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

// eachLayout runs f on groups of two nodes: on one group and on three, in memory and on disk.
func eachLayout(t *testing.T, f func(*testing.T, *kvtest.Cluster)) {
	for _, groups := range []int{1, 3} {
		for _, disk := range []bool{false, true} {
			t.Run(fmt.Sprintf("groups=%d,disk=%v", groups, disk), func(t *testing.T) {
				kvtest.Bubble(t, func(t *testing.T) {
					opts := []kvtest.Option{kvtest.Split(groups)}
					if disk {
						opts = append(opts, kvtest.OnDisk())
					}
					f(t, kvtest.NewGroup(t, 2, opts...))
				})
			})
		}
	}
}

func account(i int) []byte { return fmt.Appendf(nil, "account/%02d", i) }

// transfer moves all money of one account to another, and closes it; or half of it.
func transfer(tx *kv.Tx, from, to []byte, all bool) error {
	v, err := tx.Get(from)
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	has, _ := strconv.ParseInt(string(v), 10, 64)
	if all {
		tx.Delete(from)
		tx.Add(to, has)
		return nil
	}
	tx.Set(from, strconv.AppendInt(nil, has-has/2, 10))
	tx.Add(to, has/2)
	return nil
}

func wantTotal(want int) func(*kv.ReadTx) error {
	return func(tx *kv.ReadTx) error {
		sum := 0
		for it, err := range tx.Scan([]byte("account/")) {
			if err != nil {
				return err
			}
			n, _ := strconv.Atoi(string(it.Value))
			sum += n
		}
		if sum != want {
			return fmt.Errorf("the accounts have %d, not %d", sum, want)
		}
		return nil
	}
}

func TestTransfersKeepTheSum(t *testing.T) {
	const accounts, total, seed = 8, 1 << 20, 1
	eachLayout(t, func(t *testing.T, c *kvtest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		if err := c.Node(0).Set(ctx, account(0), []byte(strconv.Itoa(total))); err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		for i := range 8 {
			n, rnd := c.Node(i%c.Len()), rand.New(rand.NewPCG(seed, uint64(i)))
			wg.Go(func() {
				for range 25 {
					from, to := account(rnd.IntN(accounts)), account(rnd.IntN(accounts))
					all := rnd.IntN(4) == 0
					var err error
					switch rnd.IntN(8) {
					case 0:
						err = n.Snapshot(ctx, []byte("account/"), wantTotal(total))
					case 1:
						err = n.ReadTransact(ctx, wantTotal(total))
					default:
						err = n.Transact(ctx, func(tx *kv.Tx) error {
							return transfer(tx, from, to, all)
						})
					}
					if err != nil {
						t.Errorf("seed %d, client %d: %v", seed, i, err)
						return
					}
				}
			})
		}
		wg.Wait()
		if err := c.Node(0).ReadTransact(ctx, wantTotal(total)); err != nil {
			t.Error(err)
		}
	})
}
