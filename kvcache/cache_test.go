//go:build heavy

package kvcache_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvcache"
	"github.com/hessonite/kv/kvtest"
)

type (
	cache   = kvcache.Cache[int]
	options = kvcache.Options[int]
	loader  = func(context.Context) (int, error)
)

var (
	bubble     = testcluster.Bubble
	must       = testcluster.Must
	within     = testcluster.Within
	errPlanned = testcluster.ErrPlanned
)

// open returns a cache whose watch has begun.
func open(t *testing.T, n *kv.Node, o options) *cache {
	t.Helper()
	o.Prefix, o.TTL = "c:", cmp.Or(o.TTL, time.Minute)
	c, err := kvcache.New(n, o)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	synctest.Wait()
	return c
}

func gives(v int) loader     { return slowly(0, v) }
func fails(err error) loader { return func(context.Context) (int, error) { return 0, err } }

// slowly returns a loader that ignores its context.
func slowly(d time.Duration, v int) loader {
	return func(context.Context) (int, error) {
		<-time.After(d)
		return v, nil
	}
}

func wantValue(t *testing.T, c *cache, key string, load loader, want int) {
	t.Helper()
	if v, err := c.Get(within(t, time.Minute), key, load); v != want || err != nil {
		t.Errorf("Get(%q) = %d, %v; want %d", key, v, err, want)
	}
}

func wantError(t *testing.T, c *cache, key string, load loader, want error) {
	t.Helper()
	if v, err := c.Get(within(t, time.Minute), key, load); !errors.Is(err, want) {
		t.Errorf("Get(%.20q) = %d, %v; want %v", key, v, err, want)
	}
}

// meanwhile runs f until it blocks. The function that it returns waits for its end.
func meanwhile(f func()) (wait func()) {
	var wg sync.WaitGroup
	wg.Go(f)
	synctest.Wait()
	return wg.Wait
}

func TestOneLoadForAllNodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := kvtest.NewGroup(t, 3)
		var loads atomic.Int32
		var wg sync.WaitGroup
		load := func(ctx context.Context) (int, error) {
			return slowly(time.Second, int(loads.Add(1)))(ctx)
		}
		caches := []*cache{open(t, g.Node(0), options{}), open(t, g.Node(1), options{}),
			open(t, g.Node(2), options{Near: 1})}
		for i := range 60 {
			wg.Go(func() { wantValue(t, caches[i%3], "k", load, 1) })
		}
		wg.Wait()
	})
}

func TestEntriesExpire(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1).Node(0)
		a := open(t, n, options{Near: 9, Missing: time.Second, MaxStale: time.Hour})
		b := open(t, n, options{})
		wantError(t, b, "k", fails(kv.ErrNotFound), kv.ErrNotFound)
		wantError(t, a, "k", fails(errors.Join(errPlanned, kv.ErrNotFound)), errPlanned)
		wantError(t, a, "k", gives(1), kv.ErrNotFound)
		wantError(t, b, "k", gives(1), kv.ErrNotFound)
		time.Sleep(time.Second)
		wantValue(t, a, "k", gives(1), 1)
		time.Sleep(59 * time.Second)
		wantValue(t, b, "k", gives(2), 1)
		time.Sleep(time.Second)
		wantValue(t, a, "k", gives(2), 2)
	})
}

func TestNearKeepsWhatIsRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		decoded := 0
		c := open(t, kvtest.NewGroup(t, 2).Node(1), options{Near: 3,
			Decode: func(b []byte) (int, error) { decoded++; return strconv.Atoi(string(b)) }})
		wantValue(t, c, "hot", gives(7), 7)
		for _, want := range []int{0, 20} {
			for i := range 20 {
				wantValue(t, c, "hot", gives(8), 7)
				wantValue(t, c, fmt.Sprint(i), gives(i), i)
			}
			if decoded != want {
				t.Errorf("%d values came from the store, want %d", decoded, want)
			}
		}
	})
}

func TestFailedLoadsLeaveNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := kvtest.NewGroup(t, 2)
		a := open(t, g.Node(0), options{Near: 9,
			Encode: func(int) ([]byte, error) { return nil, errPlanned },
			Decode: func([]byte) (int, error) { panic("planned") }})
		b := open(t, g.Node(1), options{LoadTimeout: time.Second})
		for key, c := range map[string]struct {
			load loader
			want error
		}{
			"error":  {fails(errPlanned), errPlanned},
			"encode": {gives(1), errPlanned},
			"panic":  {func(context.Context) (int, error) { panic("planned") }, kvcache.ErrPanicked},
			"exit": {func(context.Context) (int, error) { runtime.Goexit(); return 0, nil },
				kvcache.ErrPanicked},
		} {
			began := time.Now()
			late := func(ctx context.Context) (int, error) { time.Sleep(time.Second); return c.load(ctx) }
			first := meanwhile(func() { wantError(t, a, key, late, c.want) })
			second := meanwhile(func() { wantError(t, a, key, fails(kv.ErrBusy), c.want) })
			wantValue(t, b, key, gives(2), 2)
			if time.Since(began) > 2*time.Second {
				t.Errorf("%s: the mark was left to expire", key)
			}
			first()
			second()
			wantError(t, a, key, gives(3), kvcache.ErrPanicked)
		}
		wantError(t, b, "hangs", slowly(time.Minute, 1), context.DeadlineExceeded)
		wantValue(t, b, "hangs", gives(2), 2)
	})
}

func TestCallersLeave(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1).Node(0)
		a, b := open(t, n, options{}), open(t, n, options{})
		leave := func(c *cache, key string, load loader) {
			if _, err := c.Get(within(t, time.Second), key, load); err != context.DeadlineExceeded {
				t.Errorf("error %v", err)
			}
		}
		leave(a, "k", func(ctx context.Context) (int, error) {
			time.Sleep(3 * time.Second)
			return 1, ctx.Err()
		})
		wantValue(t, a, "k", gives(2), 1) // a load that has begun goes on

		leave(a, "j", slowly(time.Minute, 1))
		leave(b, "j", gives(2))
		time.Sleep(20 * time.Second)
		wantValue(t, b, "j", gives(3), 3) // but none begins for nobody
	})
}

func TestDeleteDuringALoad(t *testing.T) {
	for _, near := range []int{0, 9} {
		for deleter := range 2 {
			bubble(t, func(t *testing.T) {
				g, o := kvtest.NewGroup(t, 2), options{Near: near}
				c := []*cache{open(t, g.Node(0), o), open(t, g.Node(1), o)}
				old := meanwhile(func() { wantValue(t, c[0], "k", slowly(time.Second, 1), 1) })
				must(t, c[deleter].Delete(t.Context(), "other", "k"))
				time.Sleep(time.Duration(deleter) * time.Millisecond)
				wantValue(t, c[0], "k", gives(2), 2)
				old()
				wantValue(t, c[0], "k", gives(3), 2)
				wantValue(t, c[1], "k", gives(3), 2)
			})
		}
	}
}

func TestDeleteDuringARead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, gate := kvtest.NewGroup(t, 2), testcluster.NewGate()
		a, b := open(t, g.Node(0), options{}), open(t, g.Node(1), options{Near: 9,
			Decode: func(b []byte) (int, error) { gate.Pass(); return strconv.Atoi(string(b)) }})
		wantValue(t, a, "k", gives(1), 1)
		read := meanwhile(func() { wantValue(t, b, "k", gives(2), 1) })
		must(t, a.Delete(t.Context(), "k"))
		synctest.Wait()
		close(gate.Open)
		read()
		wantValue(t, b, "k", gives(2), 2)
	})
}

func TestClose(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 2).Node(1)
		c, ended := open(t, n, options{Near: 9}), false
		wantValue(t, c, "near", gives(1), 1)
		defer meanwhile(func() {
			wantError(t, c, "k", func(ctx context.Context) (int, error) {
				<-ctx.Done()
				time.Sleep(time.Second)
				ended = true
				return 1, nil
			}, kv.ErrClosed)
		})()
		must(t, c.Close())
		if _, err := n.Get(t.Context(), []byte("c:k")); !ended || !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("the load has ended: %v; its mark: %v", ended, err)
		}
		wantError(t, c, "near", gives(1), kv.ErrClosed)
		if err := c.Delete(t.Context(), "k"); !errors.Is(err, kv.ErrClosed) {
			t.Errorf("Delete: %v", err)
		}
	})
}

func TestBadArguments(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n, long := kvtest.NewGroup(t, 1).Node(0), strings.Repeat("k", kv.MaxKeySize+1)
		for i, o := range []options{{TTL: 1}, {Prefix: "c"}, {Prefix: long, TTL: 1},
			{Prefix: "c", TTL: 1, Near: -1}, {Prefix: "c", TTL: 1, Missing: -1},
			{Prefix: "c", TTL: 1, MaxStale: -1}, {Prefix: "c", TTL: 1, LoadTimeout: -1},
			{Prefix: "c", TTL: 1, StaleIfError: -1},
			{Prefix: "c", TTL: 1, StaleWhileRevalidate: -1}} {
			if _, err := kvcache.New(n, o); !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("options %d: %v", i, err)
			}
		}
		if _, err := kvcache.New(nil, options{Prefix: "c", TTL: 1}); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("no node: %v", err)
		}
		c := open(t, n, options{MaxStale: 1<<63 - 1, LoadTimeout: 1<<63 - 1,
			StaleIfError: 1<<63 - 1})
		wantError(t, c, "k", nil, kv.ErrInvalid)
		wantError(t, c, long, gives(1), kv.ErrTooLarge)
		wantValue(t, c, "", slowly(time.Second, 1), 1)
	})
}

// Whatever a key holds is either a result, or is replaced by one.
func FuzzStored(f *testing.F) {
	for _, s := range []string{"", "\x015", "\x01{", "\x02", "\x02x", "\x03mark", "text",
		"\x04short", "\x04shape...fresh...5", "\x05token...until...shape...fresh...5"} {
		f.Add([]byte(s))
	}
	n, c := standalone(f, 0)
	f.Fuzz(func(t *testing.T, stored []byte) {
		must(t, n.Set(t.Context(), []byte("c:k"), stored))
		v, err := c.Get(t.Context(), "k", gives(1))
		if string(stored) == "\x02" && errors.Is(err, kv.ErrNotFound) {
			return
		}
		must(t, err)
		if string(stored) == "\x015" {
			v = 5
		}
		wantValue(t, c, "k", fails(errPlanned), v)
	})
}

func standalone(t testing.TB, near int) (*kv.Node, *cache) {
	n, err := kv.Open(t.Context(), kv.Options{})
	must(t, err)
	c, err := kvcache.New(n, options{Prefix: "c:", TTL: time.Hour, Near: near, LoadTimeout: time.Hour})
	must(t, err)
	t.Cleanup(func() { c.Close(); n.Close() })
	return n, c
}
