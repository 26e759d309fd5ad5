//go:build promtool

package kvprom_test

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// group returns scraped nodes, of which the first are members of one group. n1 leads, and there is
// no automatic failover.
func (j *job) group(nodes, members int, opts ...kvtest.Option) *kvtest.Cluster {
	lease := kvtest.WithCoordinator(cluster.WithLease(5 * time.Second))
	c := kvtest.NewCluster(j, nodes, append(opts, lease)...)
	var all []*kv.Node
	for i := range nodes {
		if all = append(all, c.Node(i)); i < members {
			j.joins(c.Node(i))
		}
	}
	j.scrapes(registry(j, all...))
	return c
}

func (j *job) joins(n *kv.Node) {
	j.insists(func() error { return n.Join(within(j, patience), "orders") })
}

// fills writes values of 10 KiB, and waits for no replica.
func (j *job) fills(n *kv.Node, count int) {
	for i := range count {
		j.insists(func() error {
			return n.Set(j.Context(), testcluster.Key("k", i), noise(10<<10), kv.AckLocal())
		})
	}
}

func noise(size int) []byte {
	b := make([]byte, size)
	rand.Read(b)
	return b
}

func (j *job) writes(n *kv.Node) { _ = n.Set(j.Context(), []byte("k"), nil) }

func deadTarget(j *job) {
	j.group(1, 1)
	j.pages.Delete(j.name)
}

func noTarget(j *job) {
	j.group(1, 1)
	j.pages.Store(discovery(j.name), listing())
}

func deadPrimary(j *job) { j.group(2, 2).Kill(0) }

func deadReplica(j *job) { j.group(2, 2).Kill(1) }

// slowReplica needs no special options: a replica that answers late stays in sync.
func slowReplica(j *job) {
	c := j.group(2, 2)
	c.Network.Delay("n1", "n2", 400*time.Millisecond)
	j.keeps(func() { j.writes(c.Node(0)) })
}

func muteReplica(j *job) {
	c := j.group(2, 2, kvtest.WithOptions(func(_ int, o *kv.Options) { o.LagTimeout = time.Hour }))
	j.insists(func() error { return c.Node(0).Set(j.Context(), []byte("confirmed"), nil) })
	c.Network.Isolate("n2")
	j.fills(c.Node(0), 1)
}

func thinLink(j *job) {
	c := j.group(2, 2, kvtest.WithOptions(func(_ int, o *kv.Options) { o.LinkTimeout = patience }))
	c.Network.Delay("n1", "n2", patience/2) // so writes soon cease to wait for n2
	j.fills(c.Node(0), 1200)
}

func looseCable(j *job) {
	c := j.group(2, 2, kvtest.WithOptions(func(_ int, o *kv.Options) { quickRetries(o) }))
	j.keeps(func() {
		if c.Node(1).Status().State == replica.Following {
			c.Network.Cut("n1", "n2")
		}
	})
}

func quickRetries(o *kv.Options) {
	o.RetryMin, o.RetryMax = 50*time.Millisecond, 100*time.Millisecond
}

// futileSync breaks each attempt of two new replicas. n3 gives up.
func futileSync(j *job) {
	c := j.group(3, 1, kvtest.WithOptions(func(i int, o *kv.Options) {
		quickRetries(o)
		testcluster.SetStep(o, func(step string) error {
			if step == "offer" {
				return syscall.ECONNRESET
			}
			return nil
		})
		o.SyncPatience = []time.Duration{0, time.Hour, 5 * time.Second}[i]
	}))
	for i := 1; i < 3; i++ {
		j.insists(func() error { return c.Node(i).Replicate(j.Context(), "n1", kv.Async()) })
	}
}

// endlessSync keeps the log some frames ahead of a new replica: for each frame that arrives, it
// writes another. A writer that goes by the clock would be too fast or too slow on a busy machine.
func endlessSync(j *job) {
	var c *kvtest.Cluster
	frame := noise(130 << 10) // two do not fit into one
	writes := func(step string) error {
		for range map[string]int{"offer": 12, "entries": 1}[step] {
			_ = c.Node(0).Set(j.Context(), []byte("k"), frame, kv.AckLocal())
		}
		return nil
	}
	c = j.group(2, 1, kvtest.WithNetwork(transport.NewNetwork(transport.WithQueue(16<<10, 64))),
		kvtest.WithOptions(func(i int, o *kv.Options) {
			if o.LinkTimeout = patience; i == 1 {
				testcluster.SetStep(o, writes)
			}
		}))
	c.Network.Rate("n1", "n2", 1<<20)
	j.keeps(func() {
		switch r := c.Node(1); r.Status().State {
		case replica.Unassigned:
			_ = r.Replicate(j.Context(), "n1", kv.Async())
		case replica.Following: // writes have failed
			_ = r.Reset(j.Context())
		}
	})
}

func lostWrites(j *job) {
	c := j.group(2, 2)
	c.Network.Isolate("n1")
	j.fills(c.Node(0), 3)
	c.CutCoordinator(0, true)
	j.insists(func() error {
		_, err := c.Node(1).Failover(within(j, patience), kv.FailoverOptions{Force: true})
		return err
	})
	c.CutCoordinator(0, false)
	c.WaitStatus(0, "a replica", func(s kv.Status) bool { return s.Role == replica.RoleReplica })
	c.Network.Heal()
}

// lostHome lets a transaction prepare in one group, and wait for its home in the other.
func lostHome(j *job) {
	c := kvtest.NewGroup(j, 1, kvtest.Split(2),
		kvtest.WithCoordinator(cluster.WithLease(5*time.Second)),
		kvtest.WithOptions(func(_ int, o *kv.Options) { o.Patience = time.Hour }))
	j.scrapes(registry(j, c.Node(1)))
	c.Kill(0)
	j.keeps(func() {
		_ = c.Node(1).Transact(j.Context(), func(tx *kv.Tx) error {
			tx.Delete(testcluster.KeyIn(cluster.Slots(0, 8191)))
			tx.Delete(testcluster.KeyIn(cluster.Slots(8192, 16383)))
			return nil
		})
	})
}

// noArchive runs an archive whose directory cannot be made.
func noArchive(j *job) {
	n := j.group(1, 1).Node(0)
	store := kvarchive.Dir(filepath.Join(os.DevNull, "archive"))
	j.keeps(func() {
		_ = kvarchive.Run(j.Context(), n, store, kvarchive.Options{WarnAfter: time.Second})
	})
}

// undeletable is a store that refuses deletions.
type undeletable struct{ kvarchive.Store }

func (undeletable) Delete(context.Context, string) error { return os.ErrPermission }

func writeOnceArchive(j *job) {
	n, store := j.group(1, 1).Node(0), undeletable{kvarchive.Dir(j.TempDir())}
	j.keeps(func() {
		_ = kvarchive.Run(j.Context(), n, store,
			kvarchive.Options{Every: 500 * time.Millisecond, Keep: time.Second})
	})
}

func oldView(j *job) {
	c := j.group(2, 0)
	c.CutCoordinator(1, true)
	j.joins(c.Node(0))
}

// maintenance hands over often, and then takes a member out. n4 is a spare.
func maintenance(j *job) {
	c := j.group(4, 3)
	for range 12 {
		j.insists(func() error { return c.Node(c.Primary()).HandOver(within(j, patience), "") })
	}
	leaves := (c.Primary() + 1) % 3
	c.WaitState(leaves, replica.Following)
	j.insists(func() error { return c.Node(leaves).Detach(within(j, patience)) })
	j.sees(`sum by (node) (hessonite_states_entered_total{JOB, state=~"stale|fenced"}) > 8`)
	j.neverRaised("StateFlaps")
	j.sees("up{JOB} unless on () ALERTS{JOB}")
}

// onDisk returns a scraped primary with a directory.
func (j *job) onDisk(change func(*kv.Options)) *kv.Node {
	options := kvtest.WithOptions(func(_ int, o *kv.Options) { change(o) })
	return j.group(1, 1, kvtest.OnDisk(), options).Node(0)
}

func diskWith(left int64) func(*job) {
	return func(j *job) {
		var free atomic.Int64
		free.Store(100 << 30)
		j.onDisk(func(o *kv.Options) {
			testcluster.SetFree(o, func() (int64, error) { return free.Load(), nil })
		})
		free.Store(left)
	}
}

func brokenDisk(j *job) {
	var broken atomic.Bool
	n := j.onDisk(func(o *kv.Options) {
		testcluster.SetCommit(o, func() error {
			if broken.Load() {
				return syscall.EIO
			}
			return nil
		})
	})
	broken.Store(true)
	j.keeps(func() { j.writes(n) })
}

// hangingDisk stops all commits, and moves the node's clock beyond the expiry of an entry.
func hangingDisk(j *job) {
	var hours atomic.Int64
	n := j.onDisk(func(o *kv.Options) {
		testcluster.SetWall(o, func() time.Time {
			return time.Now().Add(time.Duration(hours.Load()) * time.Hour)
		})
		testcluster.SetCommit(o, func() error {
			if hours.Load() > 0 {
				<-j.Context().Done()
			}
			return nil
		})
	})
	j.insists(func() error { return n.Set(j.Context(), []byte("old"), nil, kv.TTL(time.Hour)) })
	hours.Store(2)
	j.sees("hessonite_expiry_lag_seconds{JOB} > 0")
	var writers sync.WaitGroup
	j.Cleanup(writers.Wait)
	j.keeps(func() { writers.Go(func() { j.writes(n) }) })
}

// longBurst offers ten times as much as the link to the replica carries.
func longBurst(j *job) {
	c := j.group(2, 2, kvtest.WithOptions(func(_ int, o *kv.Options) {
		o.LinkTimeout, o.LagTimeout = patience, time.Hour
	}))
	c.Network.Rate("n1", "n2", 100<<10)
	value := noise(100 << 10)
	var writers sync.WaitGroup
	j.Cleanup(writers.Wait)
	j.keeps(func() {
		writers.Go(func() { _ = c.Node(0).Set(within(j, time.Second), []byte("k"), value) })
	})
}
