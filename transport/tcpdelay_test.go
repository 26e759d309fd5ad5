//go:build heavy

package transport

import (
	"bytes"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// starve keeps all processors busy until stop is called, or the test ends.
func starve(t *testing.T) (stop func()) {
	var over atomic.Bool
	var wg sync.WaitGroup
	before := runtime.GOMAXPROCS(1) // the other processors belong to other tests
	for range 3 {
		wg.Go(func() {
			for !over.Load() {
			}
		})
	}
	stop = sync.OnceFunc(func() {
		over.Store(true)
		wg.Wait()
		runtime.GOMAXPROCS(before)
	})
	t.Cleanup(stop)
	return stop
}

// A starved transport reports its delay, and writes and reads in other ways. Frames must still
// arrive whole and in order, also while the socket is full.
func TestStarvedTransport(t *testing.T) {
	testkit.Slow(t)
	from, to := tcpPair(t, TCPOptions{}, TCPOptions{})
	stop := starve(t)
	waitFor(t, func() bool { return to.t.Delays().Hosts["a"] > 0 && from.t.delays.meter.Starved() })

	// TrySend must not wait when the socket is full.
	full := 0
	for from.TrySend(Frame{Body: bytes.Repeat([]byte{byte(full)}, maxDirect)}) {
		full++
	}
	sent, frames := full, full+1000
	body := func(i int) []byte {
		if i >= full && i%100 == 0 { // these go through the queue
			return bytes.Repeat([]byte{byte(i)}, 10*maxDirect)
		}
		return bytes.Repeat([]byte{byte(i)}, maxDirect)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		for ; sent < frames; sent++ {
			if err := from.Send(t.Context(), Frame{Body: body(sent)}); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for i := range frames {
		if f, err := to.Recv(t.Context()); err != nil || !bytes.Equal(f.Body, body(i)) {
			from.Close()
			t.Fatalf("frame %d has %d bytes: %v", i, len(f.Body), err)
		}
	}
	from.Close()
	if _, err := to.Recv(t.Context()); !errors.Is(err, ErrBroken) {
		t.Errorf("after the peer has closed: %v", err)
	}
	stop()
	waitFor(t, func() bool { return len(to.t.Delays().Hosts) == 0 })
}

func TestReportsOfAPeer(t *testing.T) {
	testkit.RealTime(t)
	b := listen(t, TCPOptions{NodeID: "b"})
	c, s := admitted(t, b)
	c.Write(encodeFrame(kindDelay, []byte{0xff, 0xff, 0xff, 0xff}, nil))
	waitFor(t, func() bool { return b.Delays().Hosts["s"] > 0 })
	if got := b.Delays().Hosts["s"]; got != sched.MaxDelay {
		t.Errorf("a report of 49 days counts as %v", got)
	}
	c.Write(encodeFrame(kindDelay, []byte{1}, nil))
	if _, err := s.Recv(t.Context()); !errors.Is(err, ErrBroken) {
		t.Errorf("after a malformed report: %v", err)
	}
}

// Under a heavy load on the collector, each allocation can cost a report its time.
func TestReportAllocatesNothing(t *testing.T) {
	testkit.RealTime(t)
	from, to := tcpPair(t, TCPOptions{}, TCPOptions{})
	r := newReporter()
	// While the stream's own writer has the turn, a report goes through the queue, and allocates.
	// That can last a whole count, which runs on one processor. So one count of zero is enough.
	waitFor(t, func() bool {
		return testing.AllocsPerRun(100, func() {
			r.sent = report{}
			r.report(from.t, time.Second)
		}) == 0
	})
	waitFor(t, func() bool { return to.t.Delays().Hosts["a"] > 0 })
}
