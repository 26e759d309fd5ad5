//go:build heavy

package scenario

import (
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
)

// The node that is to take over is closed while the primary still waits for a slow replica. The
// primary goes on.
func TestSuccessorCloses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := joined(t, 3, kvtest.WithCoordinator(cluster.WithAutoFailover(false)),
			onDisk(func(_ int, o *kv.Options) { o.LagTimeout = time.Minute }))
		c.Network.Stall("n1", "n3")
		must(t, c.Node(0).Set(within(t, time.Minute), []byte("x"), []byte("v"), kv.AckLocal()))
		time.Sleep(100 * time.Millisecond)
		ended := make(chan error, 1)
		go func() { ended <- c.Node(0).HandOver(within(t, time.Minute), "n2") }()
		time.Sleep(100 * time.Millisecond)
		must(t, c.Node(1).Close())
		if err := <-ended; err == nil {
			t.Error("a closed node has taken over")
		}
		c.Network.Heal()
		time.Sleep(time.Minute)
		has(t, c, 0)
	})
}

// A replica has sealed itself for a failover, and is closed before that is decided. Another one
// takes over.
func TestSealedReplicaCloses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := joined(t, 3, onDisk(), kvtest.WithCoordinator(cluster.WithAutoFailover(false)))
		c.Kill(0)
		go func() { _, _ = c.Node(1).Failover(within(t, time.Minute), kv.FailoverOptions{}) }()
		time.Sleep(200 * time.Millisecond)
		must(t, c.Node(1).Close())
		time.Sleep(time.Minute)
		if v, err := c.Node(2).Get(within(t, time.Minute), []byte("k")); err != nil || string(v) != "v" {
			t.Errorf("%q, %v; %v", v, err, c.Coordinator.View())
		}
	})
}
