package main

import (
	"errors"
	"io/fs"
	"sync"
	"testing"
	"time"

	"github.com/ulule/limiter/v3"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/kvcertmagic"
	"github.com/hessonite/kv/contrib/kvfiber"
	"github.com/hessonite/kv/contrib/kvgocron"
	"github.com/hessonite/kv/contrib/kvhttprate"
	"github.com/hessonite/kv/contrib/kvlimiter"
	"github.com/hessonite/kv/contrib/kvscs"
	"github.com/hessonite/kv/kvtest"
)

// In an outage each call ends after 30 seconds, however patient the node is. None says "not found".
func TestCallsWithoutADeadlineEnd(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		patient := kvtest.WithOptions(func(_ int, o *kv.Options) { o.Patience = 2 * time.Minute })
		c := split{Cluster: kvtest.NewGroup(t, 2, patient)}
		ctx, n, v := t.Context(), c.Node(1), []byte("v")
		sessions, storage := kvscs.New(n, ""), kvfiber.New(n, "")
		counter, limits, rate := kvhttprate.New(n, ""), kvlimiter.New(n, ""), limiter.Rate{Limit: 1}
		files, locker := kvcertmagic.New(n, ""), kvgocron.NewLocker(n, "", 0)
		counter.Config(1, time.Second)
		c.outage()
		now, later := time.Now(), time.Now().Add(time.Hour)
		var calls sync.WaitGroup
		defer calls.Wait()
		for name, call := range map[string]func() error{
			"scs Find":           func() error { _, _, err := sessions.Find("k"); return err },
			"scs Commit":         func() error { return sessions.Commit("k", v, later) },
			"scs Delete":         func() error { return sessions.Delete("k") },
			"scs All":            func() error { return result(sessions.All()).err },
			"fiber Get":          func() error { return result(storage.Get("k")).err },
			"fiber Set":          func() error { return storage.Set("k", v, 0) },
			"fiber Delete":       func() error { return storage.Delete("k") },
			"fiber Reset":        storage.Reset,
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
		} {
			calls.Go(func() {
				err := call()
				took := time.Since(now).Round(5 * time.Second)
				if err == nil || errors.Is(err, fs.ErrNotExist) || took != 30*time.Second {
					t.Errorf("%s: %v after %v", name, err, took)
				}
			})
		}
	})
}
