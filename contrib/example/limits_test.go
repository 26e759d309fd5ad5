package main

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-chi/httprate"
	"github.com/ulule/limiter/v3"
	"github.com/ulule/limiter/v3/drivers/store/tests"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/kvhttprate"
	"github.com/hessonite/kv/contrib/kvlimiter"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// admitted sends four requests of one client to each host, in a failover.
func admitted(t *testing.T, c *split, limit func(host, http.Handler) http.Handler) int {
	hosts := c.each(func(h host) http.Handler { return limit(h, http.HandlerFunc(hello)) })
	var passed atomic.Int64
	c.killDuring(func(i int) {
		for range 4 {
			if status, body := newBrowser().get(hosts[i], "/"); status == http.StatusOK {
				passed.Add(1)
			} else if status != http.StatusTooManyRequests {
				t.Errorf("status %d: %s", status, body)
			}
		}
	})
	return int(passed.Load())
}

func TestLimiterIsExactInAFailover(t *testing.T) {
	inFailovers(t, 12, func(t *testing.T, c *split) {
		equal(t, "requests that passed", admitted(t, c, withLimiter), 5)
	})
}

func TestHTTPRateCountsEachRequestOnceInAFailover(t *testing.T) {
	inFailovers(t, 12, func(t *testing.T, c *split) {
		passed := admitted(t, c, withHTTPRate)
		if passed < 5 || passed > 7 {
			t.Errorf("%d requests passed, want 5, or one more for each further host", passed)
		}
		key := c.keys(t, 1, "httprate/")[0]
		count := result(c.Node(1).Get(t.Context(), []byte(key))).of(t)
		equal(t, "count", string(count), fmt.Sprint(passed))
	})
}

// The library's own counter is the model, over several windows and a pause.
func TestHTTPRateAgreesWithItsLocalCounter(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		const length = 2 * time.Second
		a, b := kvhttprate.New(c.Node(1), "{api}"), kvhttprate.New(c.Node(4), "{api}")
		is(t, a.Increment("early", time.Now()), kv.ErrInvalid)
		model := httprate.NewLocalLimitCounter(length)
		for _, counter := range []httprate.LimitCounter{a, b, model} {
			counter.Config(5, length)
		}
		clients := []string{"", "{x}1", "{x}2", "{x}3", "{x}4", strings.Repeat("x", kv.MaxKeySize)}
		for step, pause := range []time.Duration{0, 1, 3, 3, 1, 9, 1} {
			time.Sleep(pause * length / 4)
			now := time.Now().UTC().Truncate(length)
			for i, client := range clients {
				current, previous, err := b.Get(client, now, now.Add(-length))
				is(t, err, nil)
				wantCurrent, wantPrevious, _ := model.Get(client, now, now.Add(-length))
				equal(t, "counts", []int{current, previous}, []int{wantCurrent, wantPrevious})
				is(t, a.IncrementBy(client, now, step+i), nil)
			}
			for i, client := range clients {
				is(t, model.IncrementBy(client, now, step+i), nil)
			}
		}
		c.wantSpread(t, "httprate/")
		equal(t, "receipts", c.Node(0).Status().Receipts+c.Node(3).Status().Receipts, 0)
		time.Sleep(3 * length)
		equal(t, "keys that are left", c.keys(t, 1, "httprate/"), nil)
	})
}

func TestLimiterPassesTheLibrarysSuite(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		tests.TestStoreSequentialAccess(t, kvlimiter.New(c.Node(1), "sequential"))
		if testkit.BySize(false, false, true) { // it makes 250,000 calls
			tests.TestStoreConcurrentAccess(t, kvlimiter.New(c.Node(1), "concurrent"))
		}
	})
}

func TestLimiterWindows(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		ctx, rate := t.Context(), limiter.Rate{Limit: 3, Period: 4 * time.Second}
		a, b := kvlimiter.New(c.Node(1), "{api}"), kvlimiter.New(c.Node(4), "{api}")
		want := limiter.Context{Limit: 3, Remaining: 2, Reset: time.Now().Add(rate.Period).Unix()}
		equal(t, "the first request", result(a.Get(ctx, "ann", rate)).of(t), want)
		result(a.Increment(ctx, "quota", 2, limiter.Rate{Limit: 3})).of(t)

		time.Sleep(2 * time.Second)
		want.Remaining, want.Reached = 0, true
		equal(t, "too many", result(b.Increment(ctx, "ann", 3, rate)).of(t), want)
		writes := c.Node(0).Status().LSN + c.Node(3).Status().LSN
		equal(t, "a flood", result(b.Get(ctx, "ann", rate)).of(t), want)
		equal(t, "writes", c.Node(0).Status().LSN+c.Node(3).Status().LSN, writes)
		want.Remaining, want.Reached = 1, false
		equal(t, "a refund", result(a.Increment(ctx, "ann", -2, rate)).of(t), want)

		time.Sleep(2 * time.Second)
		equal(t, "in the next window", result(b.Peek(ctx, "ann", rate)).of(t).Remaining, 3)
		equal(t, "without a period", result(b.Peek(ctx, "quota", rate)).of(t).Remaining, 1)

		is(t, result(b.Reset(ctx, "quota", rate)).err, nil)
		for _, client := range []string{"", "1", "2", "3", strings.Repeat("x", kv.MaxKeySize)} {
			result(a.Get(ctx, "{x}"+client, rate)).of(t)
		}
		c.wantSpread(t, "limiter/")
	})
}
