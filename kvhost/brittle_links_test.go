//go:build heavy

package kvhost_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// brittle is a transport on which a replica's link ends after the time that life returns. Zero
// stands for a link that lasts. Nothing arrives over a link that lasts a millisecond or less.
type brittle struct {
	transport.Transport
	transport.Identified
	transport.Clustered
	life func(primary string) time.Duration
}

func (b brittle) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	s, err := b.Transport.Dial(ctx, to, p)
	if life := b.life(to.ID.Host()); err == nil && p == "replicate" && life > 0 {
		time.AfterFunc(life, func() { s.Close() })
		return lateStream{s, time.Now().Add(2 * time.Millisecond)}, nil
	}
	return s, err
}

// lateStream receives nothing before a moment.
type lateStream struct {
	transport.Stream
	from time.Time
}

func (s lateStream) Recv(ctx context.Context) (transport.Frame, error) {
	time.Sleep(time.Until(s.from))
	return s.Stream.Recv(ctx)
}

// Both links of the primary break again and again. One never lasts until the primary's next look at
// its replicas, and must count all the same.
func TestPrimaryWhoseLinksBreakAtOnceGivesWay(t *testing.T) {
	testkit.Slow(t)
	var sickHost atomic.Value
	var lives [3]time.Duration
	inWard(t, func(i int, o *kvhost.Options) {
		t := o.Transport
		o.Transport = brittle{t, t.(transport.Identified), t.(transport.Clustered),
			func(primary string) time.Duration {
				if sickHost.Load() != primary {
					return 0
				}
				return lives[i]
			}}
	}, func(t *testing.T, w ward) {
		sick, a, b := w.apart()
		lives[a], lives[b] = time.Millisecond, 700*time.Millisecond
		sickHost.Store(kvtest.ID(sick))
		defer sickHost.Store("")
		w.Network.Cut(cluster.NodeID(kvtest.ID(a)), cluster.NodeID(kvtest.ID(sick)))
		w.Network.Cut(cluster.NodeID(kvtest.ID(b)), cluster.NodeID(kvtest.ID(sick)))
		if w.write(b, 5*time.Second); w.Primary(sickKey) == sick {
			t.Errorf("the primary has stayed: %v", w.group(b))
		}
	})
}
