//go:build heavy

package apitest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

// hereAndThere runs a test on a primary, and on a node that forwards to it.
func hereAndThere(t *testing.T, f func(t *testing.T, ctx context.Context, n *kv.Node)) {
	for i, name := range []string{"at the primary", "forwarded"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) { f(t, within(t, time.Hour), kvtest.NewGroup(t, 2).Node(i)) })
		})
	}
}

func wantSum(t *testing.T, n *kv.Node, key string, delta, want int64, opts ...kv.WriteOption) {
	t.Helper()
	if got, err := n.Add(t.Context(), []byte(key), delta, opts...); got != want || err != nil {
		t.Fatalf("add %d to %s: %d, %v; want %d", delta, key, got, err, want)
	}
}

// wantRefusal fails unless err matches want, and says that nothing has happened.
func wantRefusal(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) || errors.Is(err, kv.ErrUnconfirmed) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func errorOf[T any](_ T, err error) error { return err }

// A refund after the end of a rate limit's window leaves a counter without an expiry.
func TestAddGivesItsExpiryToACounterWithoutOne(t *testing.T) {
	hereAndThere(t, func(t *testing.T, _ context.Context, n *kv.Node) {
		wantSum(t, n, "k", -1, -1)
		wantSum(t, n, "k", 5, 4, kv.TTL(time.Second))
		time.Sleep(time.Second)
		wantSum(t, n, "k", 1, 1, kv.TTL(time.Second))
	})
}

func TestAdd(t *testing.T) {
	hereAndThere(t, func(t *testing.T, ctx context.Context, n *kv.Node) {
		k := []byte("k")
		wantSum(t, n, "k", 5, 5, kv.TTL(time.Second))
		time.Sleep(900 * time.Millisecond)
		wantSum(t, n, "k", -7, -2, kv.TTL(time.Second), kv.AckLocal())
		wantRefusal(t, errorOf(n.Add(ctx, k, math.MinInt64)), kv.ErrOverflow)
		wantRefusal(t, errorOf(n.Add(ctx, k, 1, kv.IfAbsent())), kv.ErrConflict)
		wantSum(t, n, "k", 0, -2)
		time.Sleep(100 * time.Millisecond) // the window of the first Add is over
		wantSum(t, n, "k", math.MaxInt64, math.MaxInt64)
		wantRefusal(t, errorOf(n.Add(ctx, k, 1)), kv.ErrOverflow)
		for _, text := range []string{"", "x", " 1", "+1", "01", "-0", "1.0", "9223372036854775808"} {
			must(t, n.Set(ctx, k, []byte(text)))
			wantRefusal(t, errorOf(n.Add(ctx, k, 1)), kv.ErrNotInteger)
		}
	})
}

func TestBatchAddsAndRequiresValues(t *testing.T) {
	hereAndThere(t, func(t *testing.T, ctx context.Context, n *kv.Node) {
		var b kv.Batch
		expected := []byte("5")
		b.RequireValue([]byte("a"), nil)
		b.Add([]byte("a"), 2)
		b.Add([]byte("a"), 3)
		b.RequireValue([]byte("a"), expected)
		expected[0] = '6' // the batch has a copy
		must(t, errorOf(n.Write(ctx, &b)))
		wantRefusal(t, errorOf(n.Write(ctx, &b)), kv.ErrConflict)
		b.Reset()
		b.Add([]byte("a"), 1)
		b.RequireValue([]byte("b"), []byte{}) // an empty value is not nothing
		wantRefusal(t, errorOf(n.Write(ctx, &b)), kv.ErrConflict)
		wantSum(t, n, "a", 0, 5)
	})
}

// A repeated write gets the first answer, whatever the key holds by then.
func TestOnceAnswersWhatWasDecidedFirst(t *testing.T) {
	hereAndThere(t, func(t *testing.T, ctx context.Context, n *kv.Node) {
		k := []byte("k")
		add := func(o ...kv.WriteOption) (int64, error) { return n.Add(ctx, k, -3, o...) }
		for _, c := range []struct {
			holds string
			want  error
			call  func(o ...kv.WriteOption) (int64, error)
		}{
			{"1", nil, add},
			{"x", kv.ErrNotInteger, add},
			{"-9223372036854775807", kv.ErrOverflow, add},
			{"", nil, func(o ...kv.WriteOption) (int64, error) { return 0, n.Delete(ctx, k, o...) }},
			{"", kv.ErrNotFound, func(o ...kv.WriteOption) (int64, error) {
				return 0, n.Expire(ctx, k, 0, o...)
			}},
			{"1", kv.ErrConflict, func(o ...kv.WriteOption) (int64, error) {
				return 0, n.CompareAndSet(ctx, k, []byte("7"), []byte("8"), o...)
			}},
		} {
			if must(t, n.Delete(ctx, k)); c.holds != "" {
				must(t, n.Set(ctx, k, []byte(c.holds)))
			}
			once := kv.Once(kv.NewRequestID())
			var answers [2]string
			for i := range answers {
				var v kv.Version
				sum, err := c.call(once, kv.WriteVersion(&v))
				wantRefusal(t, err, c.want)
				conflict, _ := errors.AsType[*kv.ConflictError](err)
				if answers[i] = fmt.Sprint(sum, v, err, conflict); i == 0 {
					must(t, n.Set(ctx, k, []byte("7")))
				}
			}
			if answers[0] != answers[1] {
				t.Errorf("first %s, then %s", answers[0], answers[1])
			}
			wantRefusal(t, n.Set(ctx, k, []byte("another write"), once), kv.ErrInvalid)
			wantSum(t, n, "k", 0, 7)
		}
	})
}

func TestEverydayOptionsThatDoNotFit(t *testing.T) {
	hereAndThere(t, func(t *testing.T, ctx context.Context, n *kv.Node) {
		k, once := []byte("k"), kv.Once(kv.NewRequestID())
		var apart, inner kv.Batch
		apart.Set([]byte("a"), nil)
		apart.Set([]byte("b"), nil)
		inner.Add(k, 1, once)
		set := func(key string) func(kv.Item, *kv.Batch) error {
			return func(_ kv.Item, b *kv.Batch) error { b.Set([]byte(key), nil); return nil }
		}
		for i, err := range []error{
			n.Set(ctx, k, nil, kv.Once(kv.RequestID{})),
			n.Set(ctx, k, nil, once, kv.Once(kv.NewRequestID())),
			n.Delete(ctx, k, kv.Evictable()),
			n.Expire(ctx, k, time.Second, kv.TTL(time.Second)),
			n.Persist(ctx, k, kv.KeepTTL()),
			errorOf(n.Write(ctx, &apart, once)),
			errorOf(n.Write(ctx, &apart, kv.Evictable())),
			errorOf(n.Write(ctx, &inner)),
			errorOf(n.Update(ctx, k, set("k"), once)),
			errorOf(n.Update(ctx, k, set("k"), kv.IfAbsent())),
			errorOf(n.Update(ctx, k, set("other slot"))),
			errorOf(n.Update(ctx, k, nil)),
		} {
			if !errors.Is(err, kv.ErrInvalid) || errors.Is(err, kv.ErrUnconfirmed) {
				t.Errorf("call %d: %v", i, err)
			}
		}
		wantContent(t, n, map[string]string{})
	})
}

// Receipts go into backups. Users neither see nor meet them, whatever their keys look like.
func TestReceiptsAreHiddenAndBackedUp(t *testing.T) {
	eachStore(t, func(t *testing.T, open func(...func(*kv.Options)) *kv.Node) {
		n, plain, ctx := open(), open(), within(t, time.Minute)
		keys, ids := []string{"{a}", "{b}", "~{a}", "!{b}", "k"}, map[string]kv.WriteOption{}
		for _, k := range keys {
			ids[k] = kv.Once(kv.NewRequestID())
			wantSum(t, n, k, 1, 1, ids[k])
			must(t, plain.Set(ctx, []byte(k), []byte("1")))
		}
		wantContent(t, n, content(t, plain))
		if a, b := n.Status(), plain.Status(); a.Keys != b.Keys || a.LiveBytes != b.LiveBytes {
			t.Errorf("%d keys of %d bytes, want %d of %d", a.Keys, a.LiveBytes, b.Keys, b.LiveBytes)
		}
		left := keys
		for e, err := range n.Watch(ctx, nil, kv.Start) {
			if must(t, err); string(e.Key) != left[0] {
				t.Fatalf("a watch shows %q", e.Key)
			}
			if left = left[1:]; len(left) == 0 {
				break
			}
		}
		file, _ := backup(t, n, kv.Version{})
		restored := open()
		restore(t, restored, file)
		for _, k := range keys {
			wantSum(t, restored, k, 1, 1, ids[k])
		}
		wantContent(t, restored, content(t, plain))
	})
}

// It runs in virtual time, because Status waits only half a second for a store that is behind.
func TestOnceOutlastsARestart(t *testing.T) { bubble(t, testOnceOutlastsARestart) }

func testOnceOutlastsARestart(t *testing.T) {
	dir, once := t.TempDir(), kv.Once(kv.NewRequestID())
	var b kv.Batch
	for i := range kv.MaxBatchOps { // the receipt has room beside the largest batch
		b.Add(key("{t}", i), 1)
	}
	for range 2 {
		n, err := kv.Open(t.Context(), kv.Options{Dir: dir, Sync: kv.SyncNever})
		must(t, err)
		must(t, errorOf(n.Write(t.Context(), &b, once)))
		wantSum(t, n, string(key("{t}", 0)), 0, 1)
		if keys := n.Status().Keys; keys != kv.MaxBatchOps {
			t.Errorf("%d keys", keys)
		}
		must(t, n.Close())
	}
}

// A full store takes receipts of deletions and refusals. Other failures leave the outcome open.
func TestOnceInAFullStore(t *testing.T) {
	ctx := within(t, time.Minute)
	n, err := kv.Open(ctx, kv.Options{MaxMemory: 1 << 20})
	must(t, err)
	defer n.Close()
	for i := 0; err == nil; i++ {
		err = n.Set(ctx, key("{t}", i), make([]byte, 200), kv.Once(kv.NewRequestID()))
	}
	if !errors.Is(err, kv.ErrFull) || !errors.Is(err, kv.ErrUnconfirmed) {
		t.Fatal(err)
	}
	wantRefusal(t, n.Persist(ctx, []byte("{t}"), kv.Once(kv.NewRequestID())), kv.ErrNotFound)
	must(t, n.Delete(ctx, key("{t}", 0), kv.Once(kv.NewRequestID())))
}

func FuzzRequestID(f *testing.F) {
	f.Add(kv.NewRequestID().String())
	f.Add(strings.Repeat("x", 32))
	f.Add("00")
	f.Fuzz(func(t *testing.T, text string) {
		var id kv.RequestID
		if err := id.UnmarshalText([]byte(text)); err != nil {
			wantRefusal(t, err, kv.ErrInvalid)
		} else if again, _ := id.MarshalText(); string(again) != strings.ToLower(text) {
			t.Errorf("%q became %q", text, again)
		}
	})
}
