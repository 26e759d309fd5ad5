package node

import (
	"bytes"
	"fmt"
	"os"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/testing/synctest"
	"github.com/hessonite/kv/transport"
)

// goldenLevel1 holds the messages that are another from feature level 1 on. Those of goldenFile are
// said below it, and understood for ever.
const goldenLevel1 = "testdata/wire1-level1.txt"

func levelOneMessages() []message {
	b := wire.Beat{Stamp: testStamp, End: 50, Commit: 49, Behind: 1 << 33, Echo: 4, View: 77}
	return []message{
		{"beat", b, b.Encode(wire.KindBeat), decodesBeat},
		{"log", b, b.Encode(wire.KindLog), decodesBeat},
	}
}

func TestGoldenLevel1(t *testing.T) {
	var now bytes.Buffer
	for _, m := range levelOneMessages() {
		fmt.Fprintf(&now, "%s: %x\n", m.name, m.bytes)
		if got, err := m.decode(m.bytes); err != nil || !reflect.DeepEqual(got, m.value) {
			t.Errorf("%s is read as %+v, %v; want %+v", m.name, got, err, m.value)
		}
	}
	if *update {
		if err := os.WriteFile(goldenLevel1, now.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(goldenLevel1)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(now.Bytes(), want) {
		t.Errorf("what is said has changed:\n%swant:\n%s", now.Bytes(), want)
	}
}

// TestBeatsNameTheViewFromLevel1: below it a replica of the first release listens, which takes a
// longer beat for a malformed one.
func TestBeatsNameTheViewFromLevel1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var longer atomic.Bool
		short := len((&wire.Beat{Behind: 1 << 60}).Encode(wire.KindBeat))
		network := transport.NewNetwork()
		network.Intercept(func(_, _ cluster.NodeID, p transport.Protocol,
			f *transport.Frame) transport.Verdict {
			if k := wire.Kind(f.Head[0]); p == wire.ProtoReplicate &&
				(k == wire.KindBeat || k == wire.KindLog) {
				if len(f.Head) >= short {
					longer.Store(true)
				}
			}
			return transport.Pass
		})
		g := openPair(t, network.Node("n1"), network.Node("n2"),
			cluster.WithView(cluster.View{Version: 1}))
		g.follow()
		if v, ok := g.replica.link.ServedBy(); ok {
			t.Errorf("the replica heard of view %d at level 0", v)
		}
		if longer.Load() {
			t.Error("a beat was longer than the first release knows it, at level 0")
		}
		time.Sleep(time.Minute) // each node says what it knows
		v, err := g.coordinator.Propose(t.Context(), cluster.SetLevel{Level: 1})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if got, ok := g.replica.link.ServedBy(); !ok || got < v.Version {
			t.Errorf("the replica heard of view %d, %v; the level was raised by %d", got, ok,
				v.Version)
		}
	})
}
