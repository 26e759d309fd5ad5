package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alexedwards/scs/v2"
	fiber2 "github.com/gofiber/fiber/v2"
	adaptor2 "github.com/gofiber/fiber/v2/middleware/adaptor"
	"github.com/gofiber/fiber/v2/middleware/session"
	"github.com/gofiber/fiber/v3"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/kvfiber"
	"github.com/hessonite/kv/contrib/kvscs"
)

var (
	_ scs.CtxStore         = (*kvscs.Store)(nil)
	_ scs.IterableStore    = (*kvscs.Store)(nil)
	_ scs.IterableCtxStore = (*kvscs.Store)(nil)
	_ fiber.Storage        = (*kvfiber.Storage)(nil)
	_ fiber2.Storage       = (*kvfiber.Storage)(nil)
)

// scsManagers is called outside a bubble, because scs.New starts a goroutine that never ends.
func scsManagers() func(host) *scs.SessionManager {
	defaults := scs.New()
	return func(h host) *scs.SessionManager {
		sessions := *defaults
		sessions.Store = kvscs.New(h.Node(), "shop")
		return &sessions
	}
}

func withFiber2(h host) http.Handler {
	sessions := session.New(session.Config{Storage: kvfiber.Sessions(h.Node(), "sessions")})
	app := fiber2.New()
	app.Get("/fiber", func(c *fiber2.Ctx) error {
		s, err := sessions.Get(c)
		if err != nil {
			return err
		}
		visits, _ := s.Get("visits").(int)
		s.Set("visits", visits+1)
		if err := s.Save(); err != nil {
			return err
		}
		return c.SendString(fmt.Sprintln("visit", visits+1))
	})
	return adaptor2.FiberApp(app)
}

// Three browsers go from host to host. No request fails, and no visit is forgotten.
func TestSessionsOutlastAFailover(t *testing.T) {
	manager := scsManagers()
	for name, service := range map[string]func(host) http.Handler{
		"scs":      func(h host) http.Handler { return countVisits(manager(h)) },
		"fiber v3": withFiber,
		"fiber v2": withFiber2,
	} {
		t.Run(name, func(t *testing.T) {
			inFailovers(t, 12, func(t *testing.T, c *split) {
				// Fiber v3 holds a mutex of the process while it saves, and virtual time stands
				// still while anybody waits for a mutex. So requests take turns.
				hosts, turn := c.each(service), make(chan struct{}, 1)
				c.killDuring(func(i int) {
					b := newBrowser()
					for visit := 1; visit <= 6; visit++ {
						turn <- struct{}{}
						_, body := b.get(hosts[(i+visit)%3], "/fiber")
						<-turn
						equal(t, "answer", body, fmt.Sprint("visit ", visit))
					}
				})
			})
		})
	}
}

func TestSCSContract(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		a, b := kvscs.New(c.Node(1), "{shop}"), kvscs.New(c.Node(4), "{shop}")
		wantNone := func(token string) {
			t.Helper()
			data, found, err := b.Find(token)
			if data != nil || found || err != nil {
				t.Errorf("Find(%.20q) = %q, %v, %v", token, data, found, err)
			}
		}
		inAnHour := time.Now().Add(time.Hour)
		is(t, kvscs.New(c.Node(1), "{shop}/other").Commit("x", []byte("x"), inAnHour), nil)
		equal(t, "no sessions", result(b.All()).of(t), map[string][]byte{})
		for _, token := range []string{"", "unknown", strings.Repeat("x", kv.MaxKeySize)} {
			wantNone(token)
			is(t, a.Delete(token), nil)
		}

		want := map[string][]byte{}
		for _, token := range strings.Split("abcdefgh", "") {
			want[token] = []byte("data of " + token)
			is(t, a.Commit(token, want[token], inAnHour), nil)
		}
		c.wantSpread(t, "scs/")
		is(t, a.Delete("a"), nil)
		is(t, a.Commit("b", want["b"], time.Time{}), nil)
		is(t, a.Commit("c", want["c"], time.Now().Add(-time.Second)), nil)
		is(t, a.Commit("d", want["d"], time.Now().Add(time.Second)), nil)
		equal(t, "sessions before d expires", len(result(b.All()).of(t)), 5)
		time.Sleep(time.Second)
		for _, token := range strings.Split("abcd", "") {
			wantNone(token)
			delete(want, token)
		}
		equal(t, "sessions", slices.SortedFunc(maps.Values(result(b.All()).of(t)), bytes.Compare),
			slices.SortedFunc(maps.Values(want), bytes.Compare))
	})
}

// An operator changes and ends all sessions, with the library's own iteration.
func TestSCSIterates(t *testing.T) {
	manager := scsManagers()
	for _, hashes := range []bool{false, true} {
		for _, ofLevel8 := range []bool{false, true} {
			onNode(t, func(t *testing.T, n *kv.Node) {
				sessions, operator := manager(nodeHost{n}), manager(nodeHost{n})
				sessions.HashTokenInStore, operator.HashTokenInStore = hashes, hashes
				service, b := countVisits(sessions), newBrowser()
				b.get(service, "/")
				if ofLevel8 {
					token := b.jar.Cookies(&url.URL{Scheme: "https", Host: domain})[0].Value
					if hashes { // as scs passes it to the store
						sum := sha256.Sum256([]byte(token))
						token = base64.RawURLEncoding.EncodeToString(sum[:])
					}
					unhash(t, n, token)
				}
				is(t, operator.Iterate(t.Context(), func(ctx context.Context) error {
					stolen, err := operator.Load(t.Context(), operator.Token(ctx))
					if !ofLevel8 && operator.Exists(stolen, "visits") {
						t.Error("what is stored serves as a cookie")
					}
					operator.Put(ctx, "visits", 6)
					is(t, err, nil)
					_, _, err = operator.Commit(ctx)
					return err
				}), nil)
				_, body := b.get(service, "/")
				equal(t, "answer after Commit", body, "visit 7")
				is(t, operator.Iterate(t.Context(), operator.Destroy), nil)
				_, body = b.get(service, "/")
				equal(t, "answer after Destroy", body, "visit 1")
			})
		}
	}
}

func TestFiberContract(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		a, b := kvfiber.New(c.Node(1), "{app}"), kvfiber.New(c.Node(4), "{app}")
		want := func(key string, value []byte) {
			t.Helper()
			equal(t, fmt.Sprintf("%.20q", key), result(b.Get(key)).of(t), value)
		}
		v, long := []byte("value"), strings.Repeat("x", kv.MaxKeySize)
		is(t, a.Set("", v, 0), nil)
		is(t, a.Set(long, v, 0), nil)
		want(long, v)
		is(t, a.Delete(long), nil)
		for _, key := range []string{"", "unknown", long} {
			want(key, nil)
			is(t, a.Delete(key), nil)
		}

		for _, key := range strings.Split("abcdefgh", "") {
			buffer := []byte("value")
			is(t, a.Set(key, buffer, time.Second), nil)
			clear(buffer)
			clear(result(a.Get(key)).of(t))
			want(key, v)
		}
		c.wantSpread(t, "fiber/")
		is(t, a.Set("a", v, 0), nil)
		is(t, a.Set("a", nil, time.Second), nil) // ignored
		is(t, a.Set("b", v, -1), nil)
		is(t, a.Delete("c"), nil)
		want("b", nil)
		want("c", nil)
		time.Sleep(time.Second)
		want("a", v)
		want("d", nil)

		other := kvfiber.New(c.Node(1), "{app}/other")
		is(t, other.Set("a", v, 0), nil)
		is(t, a.Reset(), nil)
		is(t, a.Close(), nil)
		want("a", nil)
		equal(t, "the other name's value", result(other.Get("a")).of(t), v)

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		is(t, a.SetWithContext(ended, "a", v, 0), context.Canceled)
	})
}
