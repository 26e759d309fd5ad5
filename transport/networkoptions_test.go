package transport

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestNetworkMaxFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t, NewNetwork(func(o *networkOptions) { o.maxFrame = 1000 }))
		if err := a.Send(t.Context(), Frame{Body: make([]byte, 1001)}); !errors.Is(err, ErrTooLarge) {
			t.Errorf("a frame of 1001 bytes: %v", err)
		}
		sendBytes(t, a, 1000) // the stream is as good as before
		f, err := b.Recv(t.Context())
		if err != nil || f.Len() != 1000 {
			t.Errorf("got %d bytes, %v", f.Len(), err)
		}
		f.Release()
	})
}

func TestNetworkQueue(t *testing.T) {
	for _, c := range []struct {
		name  string
		size  int
		queue int // frames that it takes
	}{{"bytes", 400, 2}, {"frames", 1, 5}, {"one that is larger", 5000, 1}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b := pair(t, NewNetwork(WithQueue(1000, 5)))
				for range c.queue {
					sendBytes(t, a, c.size)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				go func() {
					time.Sleep(500 * time.Millisecond)
					if f, err := b.Recv(t.Context()); err == nil {
						f.Release()
					}
				}()
				start := time.Now()
				if err := a.Send(ctx, Frame{Body: make([]byte, c.size)}); err != nil || time.Since(start) != 500*time.Millisecond {
					t.Errorf("the next one was taken after %v: %v; want it when the reader has made room", time.Since(start), err)
				}
			})
		})
	}
}
