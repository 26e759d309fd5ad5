//go:build heavy

package kvhttp

import (
	"encoding/json"
	"net/http"
	"runtime"
	"sync"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp/report"
)

func fetch(t *testing.T, h http.Handler) report.Report {
	t.Helper()
	var r report.Report
	if err := json.Unmarshal(get(t, h, "/status.json", 200).Body.Bytes(), &r); err != nil {
		t.Fatal(err)
	}
	return r
}

// While a node is closed, and asked by many, nothing races; and nothing of the handlers is left.
func TestNothingIsLeftAfterClose(t *testing.T) {
	before := runtime.NumGoroutine()
	for range 3 {
		n, err := kv.Open(t.Context(), kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		h, live := Status(n), Health(n)
		var asking sync.WaitGroup
		begun := make(chan struct{}, 4)
		for range 4 {
			asking.Go(func() {
				for i := 0; fetch(t, h).State.State != "Closed"; i++ {
					get(t, h, "/", 200)
					if i == 0 {
						begun <- struct{}{}
					}
				}
				health(t, live, "/livez", 503)
			})
		}
		for range 4 {
			<-begun
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		asking.Wait()
	}
	deadline := time.Now().Add(10 * time.Second)
	for runtime.NumGoroutine() > before && time.Now().Before(deadline) {
		runtime.Gosched() // one that has done its last may still be on its way out
	}
	if after := runtime.NumGoroutine(); after > before {
		b := make([]byte, 1<<20)
		t.Fatalf("%d goroutines before, %d after:\n%s", before, after, b[:runtime.Stack(b, true)])
	}
}
