//go:build heavy

package transport_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// expiring is a context whose deadline passes when it is cancelled.
type expiring struct{ context.Context }

func (e expiring) Err() error {
	if e.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

// A dial that runs out of time tells a process that hangs from a host that is not there.
func TestDialSaysThatThePeerHangs(t *testing.T) {
	testkit.RealTime(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	end, err := transport.ListenTCP("127.0.0.1:0",
		transport.TCPOptions{ClusterID: "c", NodeID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer end.Close()
	ctx, expire := context.WithTimeout(t.Context(), time.Minute)
	defer expire()
	failed := make(chan error, 1)
	go func() {
		defer l.Close()
		_, err := end.Dial(expiring{ctx}, transport.Peer{ID: "b", Addr: l.Addr().String()}, "p")
		failed <- err
	}()
	if conn, err := l.Accept(); err == nil {
		defer conn.Close()
		_, _ = conn.Read(make([]byte, 1))
	}
	expire()
	if err := <-failed; !errors.Is(err, context.DeadlineExceeded) ||
		!strings.Contains(err.Error(), "accepts") {
		t.Errorf("the dial says: %v", err)
	}
}
