package wire

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/transport"
)

// A request without a deadline is given time by the leader: with none at all it would fail there,
// though it is carried out.
func TestTimeOfARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got := TimeLeft(context.Background(), DefaultTimeout); got != DefaultTimeout {
			t.Errorf("without a deadline %v", got)
		}
		for d, want := range map[time.Duration]time.Duration{time.Minute: time.Minute,
			-time.Second: time.Millisecond} {
			ctx, cancel := context.WithTimeout(context.Background(), d)
			if got := TimeLeft(ctx, DefaultTimeout); got != want {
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
		b.Handle(Protocol, func(s transport.Stream) {
			var one sync.Mutex
			send := func(id uint64, c Code) {
				one.Lock()
				defer one.Unlock()
				_ = s.Send(context.Background(), transport.Frame{Head: AnswerHead(id, c)})
			}
			for hangs := false; ; {
				f, err := s.Recv(context.Background())
				if err != nil {
					return
				}
				r, err := DecodeRequest(f.Head)
				if err != nil {
					t.Error(err)
				}
				switch {
				case r.Kind == AskPropose:
					go func() {
						time.Sleep(10 * time.Second)
						send(r.ID, CodeOK)
					}()
				case r.Kind == AskAdd:
					hangs = true
				case !hangs:
					send(r.ID, CodeNotLeader)
				}
			}
		})
		s, err := a.Dial(t.Context(), transport.Peer{ID: "b", Addr: b.Addr()}, Protocol)
		if err != nil {
			t.Fatal(err)
		}
		l := NewLink(s, 0, func() time.Duration { return time.Second })
		ended := make(chan struct{})
		go func() {
			l.Run(t.Context())
			close(ended)
		}()
		if rep, _ := l.Ask(t.Context(), Request{Kind: AskPropose}, nil); rep.Err != nil {
			t.Errorf("who is slow: %v", rep.Err)
		}
		began := time.Now()
		if rep, sent := l.Ask(t.Context(), Request{Kind: AskAdd}, nil); rep.Err == nil || !sent ||
			time.Since(began) > 2*time.Second {
			t.Errorf("who hangs: %v after %v", rep.Err, time.Since(began))
		}
		<-ended
	})
}
