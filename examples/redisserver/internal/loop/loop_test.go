//go:build linux

package loop

import (
	"errors"
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func started(t *testing.T) *Loop {
	t.Helper()
	l, err := Start(func(err error) { t.Error(err) })
	must(t, err)
	t.Cleanup(func() { must(t, l.Close()) })
	return l
}

// connect returns both ends of a new connection.
func connect(t *testing.T) (net.Conn, *Socket) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	there, err := net.Dial("tcp", listener.Addr().String())
	must(t, err)
	t.Cleanup(func() { there.Close() })
	must(t, there.SetDeadline(time.Now().Add(time.Minute)))
	here, err := listener.Accept()
	must(t, err)
	s, err := Detach(here.(*net.TCPConn))
	must(t, err)
	return there, s
}

// echoed returns a client of l. For each byte that it sends, l calls work and sends the byte back.
func echoed(t *testing.T, l *Loop, work func(*Socket)) net.Conn {
	t.Helper()
	c, s := connect(t)
	must(t, l.Add(s, func() bool {
		b := make([]byte, 1)
		if _, err := s.Read(b); err != nil {
			return err == ErrNotYet
		}
		work(s)
		_, err := s.Write(b)
		return err == nil
	}, func() { s.Close() }))
	return c
}

// exchange sends one text, and expects another.
func exchange(t *testing.T, c net.Conn, send, want string) {
	t.Helper()
	_, err := io.WriteString(c, send)
	must(t, err)
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Fatalf("%q, %v; want %q", got, err, want)
	}
}

// The loop does not poll a client that waits in its turn, so it can sleep. Afterwards it does.
func TestLoopMutes(t *testing.T) {
	l, end := started(t), make(chan struct{})
	c := echoed(t, l, func(s *Socket) {
		s.Leave()
		select {
		case <-end:
		case <-t.Context().Done():
		}
	})
	awaitMuted := func(want bool) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; runtime.Gosched() {
			l.mu.Lock()
			muted := l.sockets[len(l.sockets)-1].muted
			l.mu.Unlock()
			if muted == want {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("muted stays %v", muted)
			}
		}
	}
	exchange(t, c, "ab", "")
	awaitMuted(true)
	close(end)
	exchange(t, c, "c", "abc")
	awaitMuted(false)
}

// Slow writes make clients move out, and fast ones let them come back.
func TestClientsMoveOut(t *testing.T) {
	var slow atomic.Bool
	slow.Store(true)
	l := started(t)
	c := echoed(t, l, func(s *Socket) {
		defer s.EndWrite(s.BeginWrite())
		for began := time.Now(); slow.Load() && time.Since(began) <= 2*slowWrite; {
			runtime.Gosched()
		}
	})
	writeUntil := func(done func(turns int) bool) {
		t.Helper()
		for i := 0; !done(l.writes.stay()); i++ {
			if exchange(t, c, "w", "w"); i > 100*maxCaution {
				t.Fatalf("after %d writes clients move out for %d turns", i, l.writes.stay())
			}
		}
	}
	writeUntil(func(turns int) bool { return turns >= 4*minCaution })
	slow.Store(false)
	writeUntil(func(turns int) bool { return turns == 0 })
}

func TestCaution(t *testing.T) {
	var k caution
	for range 3 { // one that was fast begins anew
		k.saw(true, 3)
		k.saw(true, 3)
		k.saw(false, 3)
	}
	k.saw(true, 3)
	k.saw(true, 3)
	for _, want := range []int{0, 16, 32, 64, 128, 256, 512, 1024, 1024} {
		n := 0
		for k.wary() {
			n++
		}
		if k.stay() != want || n != min(want, minCaution) {
			t.Fatalf("%d for %d turns, want %d", n, k.stay(), want)
		}
		k.saw(true, 3)
	}
	k.saw(false, 3)
	if k.saw(true, 1); k.stay() != minCaution {
		t.Error(k.stay())
	}
}

// brokenPoller fails when it is told to.
type brokenPoller struct{ fail chan error }

func (p brokenPoller) wait(bool) ([]int32, error) { return nil, <-p.fail }
func (p brokenPoller) add(int) error              { return nil }
func (p brokenPoller) remove(int) error           { return nil }
func (p brokenPoller) wake()                      {}
func (p brokenPoller) close() error               { return nil }

// A loop that cannot go on says why, drops its clients, and takes no new ones.
func TestLoopFails(t *testing.T) {
	broken, said := errors.New("broken"), make(chan error, 1)
	p := brokenPoller{fail: make(chan error)}
	l := newLoop(p, func(err error) { said <- err })
	c := echoed(t, l, nil)
	p.fail <- broken
	if err := <-said; err != broken {
		t.Error(err)
	}
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Error(err)
	}
	_, late := connect(t)
	defer late.Close()
	if err := l.Add(late, nil, nil); !errors.Is(err, net.ErrClosed) {
		t.Error(err)
	}
	must(t, l.Close())
}
