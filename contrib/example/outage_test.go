package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ulule/limiter/v3"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/contrib/kvcertmagic"
	"github.com/hessonite/kv/contrib/kvfiber"
	"github.com/hessonite/kv/contrib/kvgocron"
	"github.com/hessonite/kv/contrib/kvhttprate"
	"github.com/hessonite/kv/contrib/kvlimiter"
	"github.com/hessonite/kv/contrib/kvscs"
	"github.com/hessonite/kv/kvtest"
)

// everyCall returns the calls of all adapters, by name.
func everyCall(ctx context.Context, n *kv.Node) map[string]func() error {
	sessions, storage := kvscs.New(n, ""), kvfiber.New(n, "")
	counter, limits, rate := kvhttprate.New(n, ""), kvlimiter.New(n, ""), limiter.Rate{Limit: 1}
	files, locker := kvcertmagic.New(n, ""), kvgocron.NewLocker(n, "", 0)
	counter.Config(1, time.Second)
	now, later, v := time.Now(), time.Now().Add(time.Hour), []byte("v")
	return map[string]func() error{
		"scs Find":           func() error { _, _, e := sessions.FindCtx(ctx, "k"); return e },
		"scs Commit":         func() error { return sessions.CommitCtx(ctx, "k", v, later) },
		"scs Delete":         func() error { return sessions.DeleteCtx(ctx, "k") },
		"scs All":            func() error { return result(sessions.AllCtx(ctx)).err },
		"fiber Get":          func() error { return result(storage.GetWithContext(ctx, "k")).err },
		"fiber Set":          func() error { return storage.SetWithContext(ctx, "k", v, 0) },
		"fiber Delete":       func() error { return storage.DeleteWithContext(ctx, "k") },
		"fiber Reset":        func() error { return storage.ResetWithContext(ctx) },
		"httprate Get":       func() error { _, _, e := counter.Get("k", now, now); return e },
		"httprate Increment": func() error { return counter.Increment("k", now) },
		"limiter Get":        func() error { return result(limits.Get(ctx, "k", rate)).err },
		"limiter Peek":       func() error { return result(limits.Peek(ctx, "k", rate)).err },
		"limiter Reset":      func() error { return result(limits.Reset(ctx, "k", rate)).err },
		"certmagic Store":    func() error { return files.Store(ctx, "k", v) },
		"certmagic Load":     func() error { return result(files.Load(ctx, "k")).err },
		"certmagic Delete":   func() error { return files.Delete(ctx, "k") },
		"certmagic Stat":     func() error { return result(files.Stat(ctx, "k")).err },
		"certmagic List":     func() error { return result(files.List(ctx, "k", true)).err },
		"certmagic TryLock":  func() error { return result(files.TryLock(ctx, "k")).err },
		"gocron Lock":        func() error { return result(locker.Lock(ctx, "k")).err },
	}
}

func withPatience(d time.Duration) kvtest.Option {
	return kvtest.WithOptions(func(_ int, o *kv.Options) { o.Patience = d })
}

// In an outage each call ends after 30 seconds, however patient the node is. None says "not found".
func TestCallsWithoutADeadlineEnd(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := split{Cluster: kvtest.NewGroup(t, 2, withPatience(2*time.Minute))}
		c.outage()
		began := time.Now()
		var calls sync.WaitGroup
		defer calls.Wait()
		for name, call := range everyCall(t.Context(), c.Node(1)) {
			calls.Go(func() {
				err := call()
				took := time.Since(began).Round(5 * time.Second)
				if err == nil || errors.Is(err, fs.ErrNotExist) || took != 30*time.Second {
					t.Errorf("%s: %v after %v", name, err, took)
				}
			})
		}
	})
}

// A primary in memory needs no wait, so the node itself would not look at the context.
func TestACancelledCallDoesNothing(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 1)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		before := c.Node(0).Status().LSN
		calls, files := everyCall(ctx, c.Node(0)), kvcertmagic.New(c.Node(0), "")
		calls["certmagic Lock"] = func() error { return files.Lock(ctx, "k") }
		for name, call := range calls {
			if strings.HasPrefix(name, "httprate") { // it has no contexts
				continue
			}
			if err := call(); !errors.Is(err, context.Canceled) {
				t.Errorf("%s: %v", name, err)
			}
		}
		equal(t, "position of the log", c.Node(0).Status().LSN, before)
	})
}

// Requests that take turns do not each wait for the node's patience, however many groups there are.
// When the outage is over, they pass again.
func TestRequestsDoNotQueueInAnOutage(t *testing.T) {
	const patience = 5 * time.Second
	manager, ok := scsManagers(), http.HandlerFunc(hello)
	for name, service := range map[string]func(host) http.Handler{
		"httprate": func(h host) http.Handler { return withHTTPRate(h, ok) },
		"limiter":  func(h host) http.Handler { return withLimiter(h, ok) },
		"fiber v3": withFiber,
		"fiber v2": withFiber2,
		"scs": func(h host) http.Handler {
			sessions := manager(h)
			sessions.ErrorFunc = func(w http.ResponseWriter, _ *http.Request, err error) {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
			}
			return countVisits(sessions)
		},
	} {
		t.Run(name, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				c := split{Cluster: kvtest.NewGroup(t, 1, kvtest.Split(6), withPatience(patience))}
				handler := inTurns(service(nodeHost{c.Node(1)}))
				served := func(i int) bool {
					status, _ := newBrowser().get(http.HandlerFunc(
						func(w http.ResponseWriter, r *http.Request) {
							r.RemoteAddr = fmt.Sprintf("192.0.2.%d:1", i)
							handler.ServeHTTP(w, r)
						}), "/fiber")
					return status == http.StatusOK
				}
				c.outage()
				began := time.Now()
				equal(t, "served in the outage", flood(100, served), 0)
				if took := time.Since(began); took > 4*patience {
					t.Errorf("the last request was answered after %v", took)
				}
				c.SetQuorum(true)
				time.Sleep(3 * time.Second)
				equal(t, "served after it", flood(100, served), 100)
			})
		})
	}
}

// A group that lacks replicas refuses writes. Its reads go on, and so does the other group.
func TestOnlyWhatIsAwayFailsAtOnce(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 2, kvtest.Split(2),
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.MinInSync = 2 }))
		s, v := kvfiber.New(c.Node(2), "app"), []byte("v")
		var keys [2]string // one of each group
		for i := 0; keys[0] == "" || keys[1] == ""; i++ {
			slot := cluster.KeySlot(fmt.Append(nil, "fiber/app/", i))
			keys[slot/(cluster.NumSlots/2)] = fmt.Sprint(i)
		}
		is(t, s.Set(keys[0], v, 0), nil)
		c.Kill(1)
		time.Sleep(10 * time.Second)
		is(t, s.Set(keys[0], v, 0), kv.ErrNotEnoughReplicas)
		for range 10 {
			time.Sleep(time.Second)
			began := time.Now()
			is(t, s.Set(keys[0], v, 0), kv.ErrNotEnoughReplicas)
			equal(t, "wait", time.Since(began), 0)
			equal(t, "read", result(s.Get(keys[0])).of(t), v)
			is(t, s.Set(keys[1], v, 0), nil)
		}
		c.Restart(1)
		time.Sleep(15 * time.Second)
		is(t, s.Set(keys[0], v, 0), nil)
	})
}

// A caller who gives up early says nothing about the store: the next one waits for the failover.
func TestAnImpatientCallerFailsNobodyElse(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		s := kvfiber.New(c.Node(1), "app")
		c.killSoon()
		soon, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		is(t, result(s.GetWithContext(soon, "k")).err, kv.ErrNoOwner)
		is(t, result(s.Get("k")).err, nil)
	})
}
