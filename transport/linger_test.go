//go:build heavy

package transport

import (
	"bufio"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// A caller may send and close between the writer's look at the queue and its look at the stream.
func TestTCPWriterGoesOnWhileAClosedStreamHasFrames(t *testing.T) {
	conn, peer := net.Pipe()
	defer conn.Close()
	defer peer.Close()
	s := new(tcpTransport).newStream(conn, conn, "test")
	if err := s.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	s.Close()
	if s.finished() {
		t.Fatal("the writer ends before it has sent what is queued")
	}
	s.out.pop()
	if !s.finished() {
		t.Error("the writer goes on after it has sent everything")
	}
}

// What was sent before Close arrives at a peer that goes on receiving, however long that takes.
func TestTCPClosedInPeaceOnASlowLink(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const idle, size = 1500 * time.Millisecond, 24 << 20
	b := listen(t, TCPOptions{NodeID: "b", IdleTimeout: idle, Heartbeat: idle / 3})
	b.Handle("test", func(s Stream) {
		if err := s.Send(t.Context(), Frame{Body: make([]byte, size)}); err != nil {
			t.Error(err)
		}
		s.CloseWrite() // and the handler returns, which closes the stream
	})
	c := stranger(t, b)
	c.(*net.TCPConn).SetReadBuffer(256 << 10) // a slow link holds no more
	h := validHello(b)
	h.maxFrame = size
	c.Write(h.encode())
	if a := readAnswer(t, c); a.code != answerOK {
		t.Fatalf("refused: %+v", a)
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	r := bufio.NewReaderSize(slowReader{c, tick.C}, 1<<20)
	fr := frameReader{r: r, max: size, pools: new(pools)}
	for {
		kind, f, err := fr.next()
		if err != nil {
			t.Fatalf("the frame was cut off: %v", err)
		}
		if kind == kindData && f.Len() == size {
			return
		}
	}
}

// slowReader reads at most 100 kB at each tick.
type slowReader struct {
	c    io.Reader
	tick <-chan time.Time
}

func (r slowReader) Read(b []byte) (int, error) {
	<-r.tick
	return r.c.Read(b[:min(len(b), 100_000)])
}

// A handler closes its stream itself, and the transport does so once more. What was sent before
// still arrives.
func TestTCPClosedTwiceInPeace(t *testing.T) {
	testkit.RealTime(t)
	const size = 24 << 20
	a, b := listen(t, TCPOptions{NodeID: "a"}), listen(t, TCPOptions{NodeID: "b"})
	b.Handle("test", func(s Stream) {
		defer s.Close()
		if err := s.Send(t.Context(), Frame{Body: make([]byte, size)}); err != nil {
			t.Error(err)
		}
		s.CloseWrite()
	})
	s, err := a.Dial(t.Context(), Peer{ID: "b", Addr: b.Addr()}, "test")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if f, err := s.Recv(t.Context()); err != nil || f.Len() != size {
		t.Fatalf("%d bytes, %v", f.Len(), err)
	}
}
