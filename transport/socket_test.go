//go:build unix

package transport

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/sched"
)

// socketPair returns a socket, and the plain connection at its other end.
func socketPair(t *testing.T) (net.Conn, *net.TCPConn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	near, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { near.Close() })
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { far.Close() })
	near.SetDeadline(time.Now().Add(time.Minute))
	far.SetDeadline(time.Now().Add(time.Minute))
	return newSocket(near, sched.NewPoller(nil)), far.(*net.TCPConn)
}

// A slow reader makes the kernel take only parts of the writes, and then nothing for a while.
func TestSocketSendsAllOfShortWrites(t *testing.T) {
	near, far := socketPair(t)
	near.(*socket).SetWriteBuffer(64 << 10)
	const size, writes = 15_001, 100
	want := make([]byte, size*writes)
	rand.NewChaCha8([32]byte{}).Read(want)
	came := make(chan []byte, 1)
	go func() {
		var got []byte
		for part, n := make([]byte, 64), 1; n > 0; got = append(got, part[:n]...) {
			n, _ = far.Read(part)
		}
		came <- got
	}()
	for i := range writes {
		if n, err := near.Write(want[i*size:][:size]); n != size || err != nil {
			t.Errorf("write %d returns %d, %v", i, n, err)
		}
	}
	near.Close()
	if got := <-came; !bytes.Equal(got, want) {
		t.Errorf("%d bytes have come, which differ from the %d that were sent", len(got), len(want))
	}
}

func TestSocketFailsAsPackageNetDoes(t *testing.T) {
	for want, cause := range map[error]func(near net.Conn, far *net.TCPConn){
		io.EOF:             func(_ net.Conn, far *net.TCPConn) { far.Close() },
		syscall.ECONNRESET: func(_ net.Conn, far *net.TCPConn) { far.SetLinger(0); far.Close() },
		net.ErrClosed:      func(near net.Conn, _ *net.TCPConn) { near.Close() },
		os.ErrDeadlineExceeded: func(near net.Conn, _ *net.TCPConn) {
			near.SetDeadline(time.Now().Add(time.Millisecond))
		},
	} {
		near, far := socketPair(t)
		cause(near, far)
		if n, err := near.Read(make([]byte, 100)); n != 0 || !errors.Is(err, want) {
			t.Errorf("a read returns %d, %v; want %v", n, err, want)
		}
		if n, err := near.Write([]byte("x")); want != io.EOF && (n != 0 || err == nil) {
			t.Errorf("after %q, a write returns %d, %v", want, n, err)
		}
	}
}
