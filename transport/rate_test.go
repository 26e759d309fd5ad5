package transport

import (
	"testing"
	"testing/synctest"
	"time"
)

// arrived checks how much of what was sent has arrived by now.
func arrived(t *testing.T, s Stream, want int64) {
	t.Helper()
	if n := s.(ArrivalCounter).Arrived(); n != want {
		t.Fatalf("%d bytes have arrived, want %d", n, want)
	}
}

func sendBytes(t *testing.T, s Stream, n int) {
	t.Helper()
	if err := s.Send(t.Context(), Frame{Body: make([]byte, n)}); err != nil {
		t.Fatal(err)
	}
}

// recvAt receives a frame of n bytes, which has to be there d after start.
func recvAt(t *testing.T, s Stream, n int, start time.Time, d time.Duration) {
	t.Helper()
	f, err := s.Recv(t.Context())
	if err != nil || f.Len() != n {
		t.Fatalf("received %d bytes, %v; want %d", f.Len(), err, n)
	}
	if took := time.Since(start); took != d {
		t.Fatalf("%d bytes arrived after %v, want %v", n, took, d)
	}
}

func TestNetworkRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork()
		a, b := pair(t, n)
		n.Rate("a", "b", 1000)
		n.Delay("a", "b", 100*time.Millisecond)
		start := time.Now()
		sendBytes(t, a, 5000)
		sendBytes(t, a, 1000)
		arrived(t, b, 0)
		time.Sleep(100 * time.Millisecond)
		arrived(t, b, 0)
		time.Sleep(2 * time.Second)
		arrived(t, b, 2000)
		recvAt(t, b, 5000, start, 5100*time.Millisecond)
		arrived(t, b, 5000)
		recvAt(t, b, 1000, start, 6100*time.Millisecond)

		time.Sleep(time.Minute) // a link that rested is no faster for that
		start = time.Now()
		sendBytes(t, b, 1000)
		recvAt(t, a, 1000, start, 1100*time.Millisecond)
		sendBytes(t, b, 500)
		b.CloseWrite()
		recvAt(t, a, 500, start, 1700*time.Millisecond)
	})
}

func TestNetworkRateChangesUnderWay(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault func(n *Network)
		after time.Duration // from the fault until the frame is there
	}{
		{"faster", func(n *Network) { n.Rate("b", "a", 4000) }, time.Second},
		{"slower", func(n *Network) { n.Rate("b", "a", 500) }, 8 * time.Second},
		{"unlimited", func(n *Network) { n.Rate("b", "a", 0) }, 0},
		{"healed", func(n *Network) { n.Heal() }, 0},
		{"link healed", func(n *Network) { n.HealLink("b", "a") }, 0},
		{"unrelated", func(n *Network) { n.Delay("a", "b", time.Hour) }, 4 * time.Second},
		{"stalled", func(n *Network) {
			n.Stall("a", "b")
			time.AfterFunc(time.Minute, func() { n.HealLink("a", "b") })
		}, time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := NewNetwork()
				a, b := pair(t, n)
				n.Rate("a", "b", 1000)
				sendBytes(t, a, 5000)
				time.Sleep(time.Second)
				arrived(t, b, 1000)
				start := time.Now()
				c.fault(n)
				if c.name == "stalled" {
					time.Sleep(30 * time.Second)
					arrived(t, b, 1000) // heartbeats pass, and do not count
				}
				recvAt(t, b, 5000, start, c.after)
			})
		})
	}
}

func TestNetworkRateHoldsTheSenderUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork(WithQueue(1000, 10))
		a, b := pair(t, n)
		n.Rate("a", "b", 1000)
		go func() {
			for {
				if _, err := b.Recv(t.Context()); err != nil {
					return
				}
			}
		}()
		start := time.Now()
		for range 11 {
			sendBytes(t, a, 1000)
		}
		if d := time.Since(start); d != 10*time.Second {
			t.Errorf("sent 11 frames in %v, want 10s", d)
		}
	})
}
