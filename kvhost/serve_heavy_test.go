//go:build heavy

package kvhost

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
)

func TestCloseCutsOffEndlessRequests(t *testing.T) {
	testkit.RealTime(t)
	t.Parallel()
	var began sync.WaitGroup
	var ended atomic.Int32
	s := newSite(t)
	h := s.start(Serve(s.addr, kvhttp.AdminOptions{}, func(*kv.Node) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer ended.Add(1)
			if r.URL.Path == "/socket" {
				conn, _, _ := http.NewResponseController(w).Hijack()
				defer conn.Close()
			}
			began.Done()
			<-r.Context().Done()
		})
	}))
	var clients sync.WaitGroup
	defer clients.Wait()
	for _, path := range []string{"/feed", "/socket"} {
		began.Add(1)
		clients.Go(func() { s.get(path) })
	}
	began.Wait()
	closing := time.Now()
	if must(t, h.Close()); ended.Load() != 2 || time.Since(closing) < drainTimeout {
		t.Errorf("%d of 2 handlers have ended, after %v", ended.Load(), time.Since(closing))
	}
}
