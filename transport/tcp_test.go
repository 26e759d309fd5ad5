package transport

import (
	"io"
	"net"
	"testing"
	"time"
)

// listen opens a TCP transport on loopback for the time of the test.
func listen(t *testing.T, o TCPOptions) *tcpTransport {
	t.Helper()
	return listenAs(t, o, [2]uint16{oldestVersion, newestVersion})
}

func listenAs(t *testing.T, o TCPOptions, versions [2]uint16) *tcpTransport {
	t.Helper()
	tr, err := listenTCP("127.0.0.1:0", o, versions)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tr.Close() })
	return tr
}

// stranger is a peer in the hands of the test: it dials b's address and says what it likes.
func stranger(t *testing.T, b *tcpTransport) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", b.Addr())
	if err != nil {
		t.Fatal(err)
	}
	c.SetDeadline(time.Now().Add(20 * time.Second))
	t.Cleanup(func() { c.Close() })
	return c
}

func readAnswer(t *testing.T, r io.Reader) answer {
	t.Helper()
	payload, err := readHandshake(r)
	if err != nil {
		t.Fatal(err)
	}
	a, err := decodeAnswer(payload)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func encodeFrame(kind frameKind, head, body []byte) []byte {
	b := make([]byte, frameHeader, frameHeader+len(head)+len(body))
	putFrameHeader(b, kind, &Frame{Head: head, Body: body})
	return append(append(b, head...), body...)
}
