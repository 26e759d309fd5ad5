//go:build heavy

package transport

import (
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// The bytes of a frame count as they come; heads of frames and heartbeats do not.
func TestTCPCountsWhatHasArrivedOfAFrame(t *testing.T) {
	testkit.RealTime(t)
	b := listen(t, TCPOptions{NodeID: "b"})
	c, s := admitted(t, b)
	arrives := func(want int64) {
		t.Helper()
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for end := time.Now().Add(10 * time.Second); s.(ArrivalCounter).Arrived() != want; <-tick.C {
			if time.Now().After(end) {
				t.Fatalf("%d bytes have arrived, want %d", s.(ArrivalCounter).Arrived(), want)
			}
		}
	}
	beat := encodeFrame(kindHeartbeat, nil, nil)
	frame := encodeFrame(kindData, []byte("head"), make([]byte, 200_000))
	c.Write(append(beat, frame[:frameHeader+10]...))
	arrives(10)
	c.Write(frame[frameHeader+10 : 100_000])
	arrives(100_000 - frameHeader)
	c.Write(append(frame[100_000:], append(beat, frame[:frameHeader+1]...)...))
	arrives(200_004 + 1)
	if f, err := s.Recv(t.Context()); err != nil || f.Len() != 200_004 {
		t.Errorf("received %d bytes, %v", f.Len(), err)
	}
}
