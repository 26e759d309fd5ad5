//go:build pods && linux

package check

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const clients = 4

// request asks one pod, over a new connection.
func (c *cluster) request(
	ctx context.Context, p *pod, method, path, body string,
) (code int, answer string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestSeconds*time.Second)
	defer cancel()
	defer context.AfterFunc(p.running, cancel)()
	url := "http://" + p.addr.String() + c.port(c.clients.Spec.Ports[0].TargetPort) + path
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	return response.StatusCode, string(b), err
}

// load writes new keys through the service, and reads each one back. A key is its own value.
type load struct {
	*cluster
	keys, turn, repeated atomic.Int64

	longestMu sync.Mutex
	longest   time.Duration
}

// during keeps the clients busy while f runs. Each of their requests has to succeed.
func (l *load) during(what string, f func()) {
	began, before := time.Now(), l.keys.Load()
	ctx, stop := context.WithCancel(l.t.Context())
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			for lasts(ctx, 50*time.Millisecond) {
				if key := l.keys.Add(1); !l.call("PUT", key) || !l.call("GET", key) {
					return
				}
			}
		})
	}
	defer func() {
		stop()
		wg.Wait()
		l.t.Logf("%s: %.0f s, %d writes, %d requests repeated, the longest took %.2f s", what,
			time.Since(began).Seconds(), l.keys.Load()-before, l.repeated.Swap(0),
			l.longest.Seconds())
		l.longest = 0
	}()
	l.awaitWrites()
	f()
	l.awaitWrites()
}

func (l *load) awaitWrites() {
	goal := l.keys.Load() + 10*clients
	l.await("writes", func() bool { return l.keys.Load() >= goal })
}

// verify reads all that was written.
func (l *load) verify() {
	const readers = 16
	var wg sync.WaitGroup
	for i := range int64(readers) {
		wg.Go(func() {
			for key := i + 1; key <= l.keys.Load() && l.call("GET", key); {
				key += readers
			}
		})
	}
	wg.Wait()
}

func (l *load) call(method string, key int64) bool {
	began := time.Now()
	err := l.send(method, fmt.Sprint(key))
	if err != nil {
		l.t.Errorf("%s: %s %d: %v", time.Now().Format(time.TimeOnly), method, key, err)
	}
	l.longestMu.Lock()
	defer l.longestMu.Unlock()
	l.longest = max(l.longest, time.Since(began))
	return err == nil
}

// send gives a request 10 s. It tries again only if the pod is lost, or has answered that the
// client may. An empty service and a refused connection are failures.
func (l *load) send(method, key string) error {
	ctx, cancel := context.WithTimeout(l.t.Context(), requestSeconds*time.Second)
	defer cancel()
	body, want := key, ""
	if method == "GET" {
		body, want = "", key
	}
	for {
		pods := l.endpoints()
		if len(pods) == 0 {
			return errors.New("the service has no ready pod")
		}
		p := pods[int(l.turn.Add(1))%len(pods)]
		code, got, err := l.request(ctx, p, method, "/kv/"+key, body)
		if err == nil && code == http.StatusOK && got == want {
			return nil
		}
		again := code == http.StatusServiceUnavailable || code == http.StatusGatewayTimeout
		if again {
			l.repeated.Add(1)
		}
		if !again && (err == nil || !p.lost.Load()) || !lasts(ctx, 20*time.Millisecond) {
			return fmt.Errorf("%s answers %d %q, %v", p.name, code, got, err)
		}
	}
}
