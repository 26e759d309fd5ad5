//go:build heavy

package apitest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestEveryReaderShowsTheSame(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		var want []string
		for i := range 20 {
			want = append(want, fmt.Sprintf("%02d", i))
			r.set(want[i], []byte("k/"+want[i]))
		}
		check := func(reader kv.Reader) error {
			var got []string
			for it, err := range reader.Scan([]byte("k/"), kv.After([]byte("k/04")), kv.Limit(10)) {
				got = append(got, shown([]kv.Item{it}, err))
			}
			it, err := reader.Lookup([]byte("k/15"))
			value, _ := reader.Get([]byte("k/16"))
			got = append(got, shown([]kv.Item{it}, err), string(value),
				shown(reader.GetMany([][]byte{[]byte("k/17")})))
			if !slices.Equal(got, want[5:18]) ||
				errorOf(reader.Get([]byte("k/"))) != kv.ErrNotFound {
				return fmt.Errorf("%T shows %q", reader, got)
			}
			return nil
		}
		n := r.Node(caller)
		must(t, errors.Join(check(n.Reader(r.ctx)), check(n.Reader(r.ctx, kv.Linearizable()))))
		for _, call := range readCalls(r.ctx, n) {
			must(t, call(func(tx *kv.ReadTx) error {
				return errors.Join(check(tx), check(tx.Peek()))
			}))
		}
		_, err := n.Reader(r.ctx, kv.LocalOnly()).Get(r.b)
		if !errors.As(err, new(*kv.MovedError)) {
			t.Errorf("the options do not count: %v", err)
		}
	})
}

func TestPeekCausesNoConflict(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		r.set("1", r.a, r.b, []byte("k/gone"))
		r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			tx.Add(r.a, 10)
			tx.Delete([]byte("k/gone"))
			tx.Set([]byte("k/new"), []byte("own"))
			room, got := tx.Room(), ""
			for it, err := range tx.Peek().Scan([]byte("k/"), kv.Limit(3)) {
				got += shown([]kv.Item{it}, err) + " "
			}
			if got += shown(tx.Peek().GetMany([][]byte{r.a, r.b})); got != "11 1 own 11 1" ||
				tx.Room() != room {
				t.Errorf("it shows %q, and leaves %+v", got, tx.Room())
			}
			r.set("2", r.a, r.b, []byte("k/between"))
			return nil
		}).ends(nil).ran(1)
		r.has(caller, "12 2")
	})
}

func TestRunReadsAKeyOnce(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		r.set("1", r.b)
		ctx, cancel := context.WithCancel(r.ctx)
		r.transact(ctx, caller, func(tx *kv.Tx, _ int) error {
			value, _ := tx.Get(r.b)
			_, _ = tx.Get(r.a)
			defer r.hold(aRead, caller, primaryB).release()
			defer r.hold(aRead, caller, primaryA).release()
			for range 2 {
				clear(value) // the caller owns it
				if value, _ = tx.Get(r.b); string(value) != "1" ||
					errorOf(tx.Get(r.a)) != kv.ErrNotFound {
					t.Errorf("it reads %q", value)
				}
			}
			cancel()
			return errorOf(tx.Get(r.b))
		}).ends(context.Canceled).after(0, 0)
	})
}

func TestFunctionThatPollsAKeyRunsAgain(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		c := r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			for ; ; time.Sleep(10 * time.Millisecond) {
				if _, err := tx.Get(r.b); err != kv.ErrNotFound {
					return err
				}
			}
		})
		r.set("there", r.b)
		c.ends(nil).ran(2).after(0, 3*time.Second)
	})
}

func TestWhatFitsIntoRoomCommits(t *testing.T) {
	testkit.Slow(t)
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		for _, size := range []int{0, 4000, 3 << 20} {
			value, written := make([]byte, size), 0
			must(t, r.Node(caller).Transact(r.ctx, func(tx *kv.Tx) error {
				for ; ; written++ {
					k := key("k/", written)
					if room := tx.Room(); room.Writes == 0 || room.WriteBytes < len(k)+size {
						return nil
					}
					tx.Set(k, value)
				}
			}))
			if written < 8192 && written*size < 29<<20 {
				t.Errorf("only %d values of %d bytes fit", written, size)
			}
		}
		must(t, r.Node(caller).Transact(r.ctx, func(tx *kv.Tx) error {
			_, _ = tx.Get([]byte("four"))
			_, _ = scanAll(&tx.ReadTx, "none")
			if got := tx.Room(); got.Keys != 65535 || got.KeyBytes != 8<<20-4 || got.Scans != 63 {
				t.Errorf("%+v is left", got)
			}
			return nil
		}))
	})
}

func TestSlipsGetAnErrorThatNamesThem(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		names := func(c *txCall, slip string) {
			t.Helper()
			if !strings.Contains(c.err.Error(), slip) {
				t.Errorf("the error does not say %q: %v", slip, c.err)
			}
		}
		held := r.hold(aRead, caller, primaryB)
		shared := r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			var wg sync.WaitGroup
			wg.Go(func() { _, _ = tx.Get(r.b) })
			synctest.Wait()
			tx.Add(r.a, 1)
			held.release()
			wg.Wait()
			return nil
		})
		names(shared.ends(kv.ErrInvalid).ran(1), "two goroutines")
		r.has(caller, "- -")

		nested := r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			_, _ = tx.Get(r.b)
			tx.Set(r.a, nil)
			time.Sleep(time.Millisecond)
			return errorOf(r.Node(caller).Add(r.ctx, r.b, 1))
		})
		names(nested.ends(kv.ErrConflict).ran(4), "writes through the node")
		r.rests(0)
	})
}

// Whichever of them gets the turn, the process lives, and the call writes all or nothing.
func TestGoroutinesThatShareATransaction(t *testing.T) {
	txSetup{groups: 1}.run(t, func(t *testing.T, r *txRig) {
		commits := 0
		for range 50 {
			err := r.Node(primaryA).Transact(r.ctx, func(tx *kv.Tx) error {
				var wg sync.WaitGroup
				for i := range 4 {
					wg.Go(func() {
						_, _ = tx.Get(key("k/", i))
						tx.Add(r.a, 1)
						_, _ = scanAll(&tx.ReadTx, "k/")
					})
				}
				wg.Wait()
				return nil
			})
			if err == nil {
				commits++
			} else {
				wantOutcome(t, err, kv.ErrInvalid)
			}
		}
		if got, err := r.Node(caller).Add(r.ctx, r.a, 0); got != int64(4*commits) {
			t.Errorf("%d calls have added %d: %v", commits, got, err)
		}
	})
}

func TestRetryable(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		n, ctx := r.Node(caller), r.ctx
		lasting := []error{nil, errPlanned, errorOf(n.Get(ctx, r.b)), n.Set(ctx, nil, nil),
			n.Set(ctx, r.b, nil, kv.IfExists()), n.Set(ctx, r.b, nil, kv.LocalOnly()),
			n.Set(r.within(0), r.b, nil)}
		r.hold(aWrite, caller, primaryA)
		lasting = append(lasting, n.Set(r.within(time.Second), r.a, nil)) // it is unconfirmed
		r.Kill(primaryB)
		r.Kill(replicaB)
		passing := errorOf(n.Get(ctx, r.b))
		if !kv.Retryable(passing) || !kv.Retryable(fmt.Errorf("wrapped: %w", passing)) {
			t.Errorf("not worth a try: %v", passing)
		}
		must(t, n.Close())
		for _, err := range append(lasting, errorOf(n.Get(ctx, r.b))) {
			if kv.Retryable(err) {
				t.Errorf("worth a try: %v", err)
			}
		}
	})
}
