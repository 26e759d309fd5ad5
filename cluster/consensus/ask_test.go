package consensus

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/synctest"
	"github.com/hessonite/kv/transport"
)

// A request without a deadline is given time by the leader: with none at all it would fail there,
// though it is carried out.
func TestTimeOfARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got := left(context.Background(), askTimeout); got != askTimeout {
			t.Errorf("without a deadline %v", got)
		}
		for d, want := range map[time.Duration]time.Duration{time.Minute: time.Minute, -time.Second: time.Millisecond} {
			ctx, cancel := context.WithTimeout(context.Background(), d)
			if got := left(ctx, askTimeout); got != want {
				t.Errorf("with %v left: %v", d, got)
			}
			cancel()
		}
	})
}

// Who takes its time over a request, and answers others meanwhile, is waited for; who answers
// nobody is not.
func TestSlowIsNotHung(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		a, b := network.Node("a"), network.Node("b")
		defer a.Close()
		defer b.Close()
		b.Handle(protoAsk, func(s transport.Stream) {
			var one sync.Mutex
			send := func(id uint64, c code) {
				one.Lock()
				defer one.Unlock()
				_ = s.Send(context.Background(), transport.Frame{Head: answerHead(id, c)})
			}
			for hangs := false; ; {
				f, err := s.Recv(context.Background())
				if err != nil {
					return
				}
				r, err := decodeRequest(f.Head)
				if err != nil {
					t.Error(err)
				}
				switch {
				case r.kind == askPropose:
					go func() {
						time.Sleep(10 * time.Second)
						send(r.id, codeOK)
					}()
				case r.kind == askAdd:
					hangs = true
				case !hangs:
					send(r.id, codeNotLeader)
				}
			}
		})
		s, err := a.Dial(t.Context(), transport.Peer{ID: "b", Addr: b.Addr()}, protoAsk)
		if err != nil {
			t.Fatal(err)
		}
		l := newLink(s, func() time.Duration { return time.Second })
		ended := make(chan struct{})
		go func() {
			l.run(t.Context())
			close(ended)
		}()
		if rep, _ := l.ask(t.Context(), request{kind: askPropose}, nil); rep.err != nil {
			t.Errorf("who is slow: %v", rep.err)
		}
		began := time.Now()
		if rep, sent := l.ask(t.Context(), request{kind: askAdd}, nil); rep.err == nil || !sent || time.Since(began) > 2*time.Second {
			t.Errorf("who hangs: %v after %v", rep.err, time.Since(began))
		}
		<-ended
	})
}
