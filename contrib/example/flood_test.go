package main

import (
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-chi/httprate"
	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/adaptor"
	fiberlimiter "github.com/gofiber/fiber/v3/middleware/limiter"

	"github.com/hessonite/kv/contrib/kvfiber"
	"github.com/hessonite/kv/contrib/kvgocron"
	"github.com/hessonite/kv/contrib/kvhttprate"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// flood makes so many calls at once, and returns how many have said true.
func flood(calls int, call func(i int) bool) int {
	var all sync.WaitGroup
	var count atomic.Int64
	for i := range calls {
		all.Go(func() {
			if call(i) {
				count.Add(1)
			}
		})
	}
	all.Wait()
	return int(count.Load())
}

// passes reports whether a limiter lets a request through. It must not fail.
func passes(t *testing.T, handler http.Handler) bool {
	status, body := newBrowser().get(handler, "/")
	if status != http.StatusOK && status != http.StatusTooManyRequests {
		t.Errorf("status %d: %s", status, body)
	}
	return status == http.StatusOK
}

// inTurns stands in for a library's mutex, because virtual time stands still while anybody waits
// for a real one.
func inTurns(handler http.Handler) http.Handler {
	turn := make(chan struct{}, 1)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		turn <- struct{}{}
		defer func() { <-turn }()
		handler.ServeHTTP(w, r)
	})
}

func withFiberLimiter(h host) http.Handler {
	app := fiber.New()
	app.Use(fiberlimiter.New(fiberlimiter.Config{
		Max: 5, Expiration: time.Hour, Storage: kvfiber.New(h.Node(), "limiter"),
	}))
	app.Get("/", func(c fiber.Ctx) error { return c.SendString("hello") })
	return adaptor.FiberApp(app)
}

// httprate chooses the window to count in before it waits for its own mutex. So this test needs
// real time. A slow machine only raises the number of windows.
func TestHTTPRateHoldsInAFlood(t *testing.T) {
	const limit, length = 5, 50 * time.Millisecond
	network := transport.NewNetwork(transport.WithLatency(5 * hop))
	c := kvtest.NewGroup(t, 2, kvtest.WithNetwork(network))
	counter := httprate.WithLimitCounter(kvhttprate.New(c.Node(1), "api"))
	handler := httprate.LimitBy(limit, length, client, counter)(http.HandlerFunc(hello))
	slower := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(w, r.WithContext(httprate.WithIncrement(r.Context(), limit)))
	})
	began := time.Now()
	passed := flood(100, func(int) bool { return passes(t, slower) })
	if windows := int(time.Since(began)/length) + 2; passed < 1 || passed > windows {
		t.Errorf("%d requests passed in %d windows, and each uses up a window", passed, windows)
	}
}

func TestHTTPRateCountsALateRequestInThePresentWindow(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		counter, arrival := kvhttprate.New(c.Node(1), "api"), time.Now().Truncate(time.Second)
		counter.Config(10, time.Second)
		time.Sleep(time.Until(arrival.Add(3 * time.Second)))
		is(t, counter.IncrementBy("ann", arrival, 3), nil)
		is(t, counter.IncrementBy("ann", arrival, -1), nil) // a refund stays in its window
		present, _, err := counter.Get("ann", arrival.Add(3*time.Second), arrival)
		equal(t, "count", result(present, err).of(t), 3)
	})
}

// All clients wait behind httprate's mutex, so a refusal must not cost a round trip.
func TestHTTPRateRefusesAFloodWithoutTheStore(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		handler := inTurns(withHTTPRate(c.hosts[0], http.HandlerFunc(hello)))
		began := time.Now()
		equal(t, "passed", flood(1000, func(int) bool { return passes(t, handler) }), 5)
		if hops := time.Since(began) / hop; hops > 100 {
			t.Errorf("the flood has kept the limiter busy for %d hops", hops)
		}

		// What the counter remembers does not lift a higher limit that single requests have.
		generous := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			handler.ServeHTTP(w, r.WithContext(httprate.WithRequestLimit(r.Context(), 8)))
		})
		equal(t, "passed of 8", flood(20, func(int) bool { return passes(t, generous) }), 3)

		for _, key := range c.keys(t, 1, "httprate/") { // an operator forgives the client
			is(t, c.Node(1).Delete(t.Context(), []byte(key)), nil)
		}
		time.Sleep(time.Second)
		equal(t, "passes again", passes(t, handler), true)
	})
}

func TestLimiterIsExactInAFlood(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		hosts := c.each(func(h host) http.Handler { return withLimiter(h, http.HandlerFunc(hello)) })
		equal(t, "passed", flood(1000, func(i int) bool { return passes(t, hosts[i%3]) }), 5)
	})
}

// Fiber's limiter has a clock that never stops, so it cannot run in a bubble.
func TestFiberLimiterIsExactInAFloodAtOneHost(t *testing.T) {
	handler := withFiberLimiter(nodeHost{kvtest.NewGroup(t, 2).Node(1)})
	equal(t, "passed", flood(300, func(int) bool { return passes(t, handler) }), 5)
}

// Each browser of a crowd keeps a session of its own. Real time, because Fiber has mutexes.
func TestSessionsInAFlood(t *testing.T) {
	c := kvtest.NewGroup(t, 2)
	for name, service := range map[string]func(host) http.Handler{
		"scs": withSCS, "fiber v3": withFiber, "fiber v2": withFiber2,
	} {
		hosts := []http.Handler{service(nodeHost{c.Node(0)}), service(nodeHost{c.Node(1)})}
		flood(200, func(i int) bool {
			b := newBrowser()
			for visit := 1; visit <= 3; visit++ {
				_, body := b.get(hosts[(i+visit)%2], "/fiber")
				equal(t, name, body, fmt.Sprint("visit ", visit))
			}
			return true
		})
	}
}

func TestLockerGivesARunToOneOfAFlood(t *testing.T) {
	const jobs = 20
	onSplit(t, func(t *testing.T, c *split) {
		equal(t, "runs", flood(jobs*15, func(i int) bool {
			locker := kvgocron.NewLocker(c.hosts[i%3].Node(), "shop", 0)
			lock, err := locker.Lock(t.Context(), fmt.Sprint(i%jobs))
			if err != nil {
				is(t, err, kvgocron.ErrTaken)
				return false
			}
			return lock.Unlock(t.Context()) == nil
		}), jobs)
	})
}

func TestAFloodOfHandshakesObtainsOneCertificate(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		var issuer countingIssuer
		hosts := c.each(func(h host) http.Handler { return handshakes(onDemand(t, h, &issuer)) })
		equal(t, "served", flood(300, func(i int) bool { return passes(t, hosts[i%3]) }), 300)
		equal(t, "certificates issued", issuer.issued.Load(), 1)
	})
}
