//go:build heavy

package apitest

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

// In two groups, these keys have different primaries.
var keyA, keyB = []byte("a"), []byte("b")

func beginWithRead(ctx context.Context, t *testing.T, n *kv.Node) *kv.OpenTx {
	t.Helper()
	tx, err := n.Begin(ctx)
	must(t, err)
	_, err = tx.GetMany([][]byte{keyA, keyB})
	must(t, err)
	return tx
}

// endsWithout checks that Commit fails with an error, and writes nothing.
func endsWithout(t *testing.T, n *kv.Node, tx *kv.OpenTx, want error) {
	t.Helper()
	tx.Set([]byte("never"), nil)
	if err := tx.Commit(); !errors.Is(err, want) || errors.Is(err, kv.ErrUnconfirmed) {
		t.Errorf("Commit: got %v, want %v", err, want)
	}
	if _, err := n.Get(t.Context(), []byte("never")); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}

func TestBeginCommitsOrRollsBackTablesAndJobs(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		ctx, n := t.Context(), kvtest.NewGroup(t, 2, kvtest.Split(2)).Node(1)
		names := kvtable.New("names", func(s string) kvtable.Key { return kvtable.K(s) })
		mails := kvqueue.New[string]("mails", kvqueue.Options{})
		for want, commits := range []bool{false, true} {
			tx := beginWithRead(ctx, t, n)
			must(t, errors.Join(names.Insert(tx.Tx, "ann"), mails.Put(tx.Tx, "hello")))
			_, err := names.Get(tx, kvtable.K("ann"))
			if must(t, err); commits {
				must(t, tx.Commit())
			}
			tx.Rollback()
			if err := tx.Commit(); !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("a Commit after the end: got %v, want ErrInvalid", err)
			}
			if _, err := tx.Get(keyA); !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("a read after the end: got %v, want ErrInvalid", err)
			}
			records, err := names.Count(n.Reader(ctx), kvtable.Query{})
			must(t, err)
			jobs, err := n.Count(ctx, []byte("kvqueue/mails/j/"))
			if must(t, err); records != want || min(jobs, 1) != want {
				t.Errorf("got %d records and %d keys of jobs, want %d", records, jobs, want)
			}
		}
	})
}

func TestAnOpenTransactionHoldsUpNobodyAndEndsWithItsContext(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 2, kvtest.Split(2))
		ctx, n := t.Context(), c.Node(1)

		tx := beginWithRead(ctx, t, n)
		<-time.After(time.Minute) // the primaries would forget a run that is not renewed
		tx.Set(keyA, nil)
		must(t, tx.Commit())

		tx, began := beginWithRead(ctx, t, n), time.Now()
		tx.Set(keyB, nil)
		must(t, errors.Join(c.Node(0).Set(ctx, keyA, nil), c.Node(0).Set(ctx, keyB, nil)))
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("got writes that have waited for %v", took)
		}
		endsWithout(t, n, tx, kv.ErrConflict)

		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		tx = beginWithRead(short, t, n)
		<-time.After(2 * time.Second)
		if _, err := tx.Get(keyA); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a read: got %v, want the context's error", err)
		}
		endsWithout(t, n, tx, context.DeadlineExceeded)

		tx = beginWithRead(context.Background(), t, n)
		beginWithRead(context.Background(), t, n) // it leaves nothing running after Close
		c.Kill(1)
		if err := tx.Commit(); !errors.Is(err, kv.ErrClosed) {
			t.Errorf("after Close: got %v, want ErrClosed", err)
		}
		if _, err := n.Begin(ctx); !errors.Is(err, kv.ErrClosed) {
			t.Errorf("Begin after Close: got %v, want ErrClosed", err)
		}
	})
}

func TestAFailoverIsAConflictForBegin(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		c.Settle()
		primary := c.Primary(keyA)
		n := c.Node((primary + 1) % 3)
		tx := beginWithRead(t.Context(), t, n)
		c.Kill(primary)
		must(t, n.Set(t.Context(), []byte("other"), nil))
		endsWithout(t, n, tx, kv.ErrConflict)
	})
}

// Callers repeat what has lost. No increment is lost, and no run sees the two counters differ.
func TestBeginIsSerializable(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		const callers, each = 4, 10
		c := kvtest.NewGroup(t, 2, kvtest.Split(2))
		increment := func(n *kv.Node) error {
			tx, err := n.Begin(t.Context())
			if err != nil {
				return err
			}
			defer tx.Rollback()
			var counts [2]int
			for i, key := range [][]byte{keyA, keyB} {
				value, err := tx.Get(key)
				if err != nil && !errors.Is(err, kv.ErrNotFound) {
					return err
				}
				counts[i], _ = strconv.Atoi(string(value))
				tx.Set(key, []byte(strconv.Itoa(counts[i]+1)))
			}
			if counts[0] != counts[1] {
				t.Errorf("got the counters %v", counts)
			}
			return tx.Commit()
		}
		var all sync.WaitGroup
		for i := range callers {
			all.Go(func() {
				for done := 0; done < each; {
					if err := increment(c.Node(i % 2)); err == nil {
						done++
					} else if !errors.Is(err, kv.ErrConflict) {
						t.Errorf("got %v, want ErrConflict", err)
						return
					} else {
						<-time.After(time.Duration(i+1) * time.Millisecond)
					}
				}
			})
		}
		all.Wait()
		if got, err := c.Node(0).Get(t.Context(), keyA); string(got) != strconv.Itoa(callers*each) {
			t.Errorf("got %q, want %d: %v", got, callers*each, err)
		}
	})
}
