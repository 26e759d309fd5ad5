//go:build heavy

package reverse

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// blocked is a transport whose dials fail: at once, or, if silent is set, only at their deadline.
type blocked struct {
	transport.Transport
	silent bool
}

func (b blocked) Dial(
	ctx context.Context, _ transport.Peer, _ transport.Protocol,
) (transport.Stream, error) {
	if b.silent {
		<-ctx.Done()
	}
	return nil, transport.ErrUnreachable
}

func listen(t *testing.T, id cluster.NodeID) (transport.Transport, transport.Peer) {
	tcp, err := transport.ListenTCP("127.0.0.1:0", transport.TCPOptions{NodeID: id, ClusterID: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tcp.Close() })
	return tcp, transport.Peer{ID: id, Addr: tcp.Addr()}
}

// One call of Dialer.Open serves several streams at once, and none of them keeps the ends from
// closing.
func TestStreamsOverTCP(t *testing.T) {
	testkit.RealTime(t)
	for name, silent := range map[string]bool{"refused": false, "silent": true} {
		t.Run(name, func(t *testing.T) {
			atPrimary, primary := listen(t, "p")
			atReplica, replica := listen(t, "r")
			tasks, in := wait.NewTasks(), NewInbox("echo")
			remove := in.Listen(tasks.Context(), atReplica)
			defer func() { tasks.Cancel(); remove(); tasks.Wait() }()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()

			d := &Dialer{Transport: atPrimary, Tasks: tasks, Protocol: "echo", Serve: echo}
			if d.Open(replica); !silent {
				select {
				case <-in.Began:
				case <-ctx.Done():
				}
			}
			var all sync.WaitGroup
			defer all.Wait()
			for range 4 {
				all.Go(func() {
					s, err := in.Open(ctx, t.Context(), blocked{atReplica, silent}, primary)
					if err != nil {
						t.Error(err)
						return
					}
					sent := s.Send(ctx, transport.Frame{Head: []byte("hi")})
					if f, err := s.Recv(ctx); string(f.Head) != "hi" {
						t.Errorf("the echo is %q: %v", f.Head, errors.Join(sent, err))
					}
				})
			}
		})
	}
}

// echo sends each frame back, until the stream ends.
func echo(s transport.Stream) {
	for ctx := context.Background(); ; {
		f, err := s.Recv(ctx)
		if err != nil || s.Send(ctx, transport.Frame{Head: f.Head}) != nil {
			return
		}
	}
}
