//go:build heavy

package apitest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// watchStreams is the transport of a node. It counts the streams that the node's watches have open.
type watchStreams struct {
	transport.Transport
	open    atomic.Int64
	refusal error       // of every such stream
	down    atomic.Bool // no new one can be opened
}

// of makes it the transport of a node, in a cluster with logs of 256 KiB.
func (w *watchStreams) of(node int) kvtest.Option {
	return kvtest.WithOptions(func(i int, o *kv.Options) {
		if o.LogBytes = 256 << 10; i == node {
			w.Transport, o.Transport = o.Transport, w
		}
	})
}

func (w *watchStreams) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	if p == "watch" && w.refusal != nil {
		return nil, w.refusal
	}
	if p == "watch" && w.down.Load() {
		return nil, errors.New("too many open files")
	}
	s, err := w.Transport.Dial(ctx, to, p)
	if err != nil || p != "watch" {
		return s, err
	}
	w.open.Add(1)
	return countedStream{s, sync.OnceFunc(func() { w.open.Add(-1) })}, nil
}

type countedStream struct {
	transport.Stream
	closed func()
}

func (s countedStream) Close() error {
	s.closed()
	return s.Stream.Close()
}

func TestWatchesShareStreams(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var streams watchStreams
		c := kvtest.NewGroup(t, 2, streams.of(1))
		p, n := c.Node(0), c.Node(1)
		enact(t, p, "u/1/=0", "u/2/=0")
		var late, early []*listener
		for i := range 100 {
			late = append(late, listen(t, n, fmt.Sprint("u/", i, "/"), kv.Now, kv.AllGroups()))
		}
		time.Sleep(time.Second)
		for range 50 { // these begin before the shared streams do
			early = append(early, listen(t, n, "u/1/", kv.Start, kv.AllGroups(), kv.KeysOnly()))
		}
		time.Sleep(time.Second)
		if open := streams.open.Load(); open > 7 {
			t.Errorf("%d streams for 150 watches", open)
		}
		enact(t, p, "u/1/a=1", "u/99/a=1")
		must(t, p.HandOver(t.Context(), "n2"))
		enact(t, n, "u/1/b=1")
		time.Sleep(time.Second)
		for i, l := range late {
			l.has(map[int][]string{1: {"u/1/a", "u/1/b"}, 99: {"u/99/a"}}[i]...)
		}
		for _, l := range early {
			l.has("u/1/", "u/1/a", "u/1/b")
		}
	})
}

// Consumers that stand still fall behind the shared stream. Later they read the primary's log.
func TestSlowConsumersHoldUpNoOtherWatch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var streams watchStreams
		c := kvtest.NewGroup(t, 2, streams.of(1))
		p, n := c.Node(0), c.Node(1)
		quick := listen(t, n, "k", kv.Start, kv.AllGroups())
		var slow []*tap
		enact(t, p, "k=")
		for i := range 10 {
			slow = append(slow, tapAllFrom(t, n, "k", kv.Start))
			slow[i].want("k=")
		}
		keys, value := []string{"k"}, string(make([]byte, 1000))
		for i := range 100 {
			keys = append(keys, fmt.Sprint("k", i))
			enact(t, p, keys[i+1]+"="+value)
		}
		time.Sleep(time.Second)
		quick.has(keys...)
		if open := streams.open.Load(); open != 1 {
			t.Errorf("%d streams", open)
		}
		for _, w := range slow[1:] {
			for _, k := range keys[1:] {
				w.want(k + "=" + value)
			}
		}
		for range 20 {
			fill(t, p, "other", 20, 1000)
			time.Sleep(time.Millisecond)
		}
		var err error
		for err == nil {
			_, err, _ = slow[0].next()
		}
		if !errors.Is(err, kv.ErrVersionGone) {
			t.Errorf("behind the primary's log: %v", err)
		}
		enact(t, p, "k=1")
		time.Sleep(time.Second)
		quick.has("k")
	})
}

func TestRefusedWatchEndsWithAnError(t *testing.T) {
	bubble(t, func(t *testing.T) {
		streams := watchStreams{refusal: transport.ErrTooManyStreams}
		n := kvtest.NewGroup(t, 2, streams.of(1)).Node(1)
		for _, w := range []*tap{tapAllFrom(t, n, "", kv.Now), tapAllFrom(t, n, "", kv.Start)} {
			w.ends(transport.ErrTooManyStreams)
		}
		newTap(t, n.Follow(within(t, time.Minute), nil)).ends(kv.ErrNoOwner)
	})
}

// The shared stream has brought a change that a forced failover drops, and knows nothing of that.
func TestNewWatchSeesNoDroppedChangeInTheBacklog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewCluster(t, 3), within(t, time.Minute)
		p, r, n := c.Node(0), c.Node(1), c.Node(2)
		must(t, p.Join(ctx, "main"))
		must(t, r.Join(ctx, "main"))
		enact(t, p, "kept=1")
		at, err := n.Position(ctx, kv.AllGroups())
		must(t, err)
		old := listen(t, n, "", at, kv.AllGroups())
		c.Network.Isolate("n2")
		enact(t, p, "dropped=1")
		time.Sleep(time.Second)
		old.has("dropped")
		c.Kill(0)
		time.Sleep(5 * time.Second)
		_, err = r.Failover(ctx, kv.FailoverOptions{Force: true})
		must(t, err)
		time.Sleep(time.Second)
		fresh := listen(t, n, "", at, kv.AllGroups())
		time.Sleep(time.Second)
		c.Network.Heal()
		enact(t, r, "new=1")
		time.Sleep(10 * time.Second)
		fresh.has("new")
		if _, err := old.take(); !errors.Is(err, kv.ErrVersionGone) {
			t.Errorf("the watch that saw the change: %v", err)
		}
	})
}
