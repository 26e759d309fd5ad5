package chaos

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var (
	outages = flag.Int("outages", testkit.BySize(3, 3, 30), "how often TestPowerLoss cuts the power")
	// TestPowerLoss starts its node with this.
	powerPolicy = flag.Int("power.policy", 0, "not for users")
)

const (
	powerWriters = 4
	powerKeys    = 20_000 // of each writer
	always       = 2
)

var policies = [...]kv.SyncPolicy{kv.SyncNever, kv.SyncEvery(50 * time.Millisecond),
	always: kv.SyncAlways}

// A node on ext4 loses its power again and again. Each writer then finds the state after one of its
// batches: with SyncAlways the last acknowledged one or a later one, and never an earlier one than
// it found before.
func TestPowerLoss(t *testing.T) {
	if *nodeDir != "" {
		fail(writeUntilKilled(*nodeDir, policies[*powerPolicy]))
	}
	seed := seed(t)
	rnd, dir := rand.New(rand.NewPCG(seed, 0)), filepath.Join(t.TempDir(), "disk")
	v, err := newVolume(t, dir)
	if err != nil {
		t.Log("left out, because no file system can be mounted here:", err)
		return
	}
	boot := filepath.Join(t.TempDir(), "boot")
	must(t, os.WriteFile(boot, nil, 0o600))
	must(t, v.inside(func() error {
		return unix.Mount(boot, "/proc/sys/kernel/random/boot_id", "", unix.MS_BIND, "")
	}))
	var floor [powerWriters]int
	for life := 0; life <= *outages && !t.Failed(); life++ {
		policy := life % len(policies)
		must(t, os.WriteFile(boot, fmt.Appendf(nil, "%036d\n", life), 0o600))
		found, acked := liveOnce(t, v, policy, rnd)
		t.Logf("%v: found %v, then acknowledged %v", policies[policy], found, acked)
		for w := range floor {
			if found[w] < floor[w] {
				t.Errorf("writer %d has lost batch %d", w, floor[w])
			}
		}
		if floor = found; policy == always {
			floor = acked
		}
		must(t, v.remount())
	}
}

// liveOnce runs the node until its power fails. It returns each writer's last batch at the start,
// and its last acknowledged one.
func liveOnce(
	t *testing.T, v *volume, policy int, rnd *rand.Rand,
) (found, acked [powerWriters]int) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	node := v.startNode(ctx, t, "node", "-power.policy", strconv.Itoa(policy))
	next := func() bool {
		var w, n int
		if !node.lines.Scan() {
			return false
		}
		if _, err := fmt.Sscan(node.lines.Text(), &w, &n); err == nil {
			acked[w] = n
		}
		return true
	}
	for range powerWriters {
		if !next() {
			t.Fatalf("the node has ended with %v: %s", node.Wait(), &node.said)
		}
	}
	found = acked
	end := time.Now().Add(time.Duration(rnd.IntN(3000)) * time.Millisecond)
	for time.Now().Before(end) {
		if !next() {
			t.Fatalf("the node has ended with %v: %s", node.Wait(), &node.said)
		}
	}
	var rest sync.WaitGroup
	rest.Go(func() {
		for next() {
		}
	})
	err := v.inside(func() error { return writeSomeBack(v.dir, rnd) })
	// The process must not outlive its disk: a flush that the shutdown cuts short may succeed.
	err = errors.Join(err, node.Process.Kill(), v.cutPower())
	rest.Wait()
	_ = node.Wait() // it was killed
	must(t, err)
	return found, acked
}

// writeSomeBack flushes some of the node's files, as the kernel does at moments of its own.
func writeSomeBack(dir string, rnd *rand.Rand) error {
	paths, err := filepath.Glob(filepath.Join(dir, "node", "store-*", "*"))
	for _, path := range paths {
		if f, err := os.Open(path); err == nil { // it may be gone
			if rnd.IntN(3) == 0 {
				_ = f.Sync()
			}
			_ = f.Close()
		}
	}
	return err
}

// writeUntilKilled is the node's process. It prints a line with the writer and the batch for what
// it has found, and then for each batch that is acknowledged.
func writeUntilKilled(dir string, policy kv.SyncPolicy) error {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{Dir: dir, Sync: policy})
	if err != nil {
		return err
	}
	var last [powerWriters]int
	for w := range last {
		if last[w], err = lastBatch(ctx, n, w); err != nil {
			return err
		}
		fmt.Println(w, last[w])
	}
	failed := make(chan error)
	for w := range last {
		go func() {
			for i := last[w] + 1; ; i++ {
				var b kv.Batch
				b.Set(fmt.Append(nil, "last/", w), fmt.Append(nil, i))
				eachChange(w, i, func(key string, size int) {
					if size == 0 {
						b.Delete([]byte(key))
					} else {
						b.Set([]byte(key), valueOf(i, size))
					}
				})
				if _, err := n.Write(ctx, &b); err != nil {
					failed <- err
				}
				fmt.Println(w, i)
			}
		}()
	}
	return <-failed
}

// eachChange calls f with the keys of a writer's batch, and the sizes of their values. 0 deletes.
func eachChange(writer, batch int, f func(key string, size int)) {
	r := rand.New(rand.NewPCG(uint64(writer), uint64(batch)))
	for range 1 + r.IntN(40) {
		key := fmt.Sprint("w", writer, "/", r.IntN(powerKeys))
		f(key, []int{0, 100, 900, 900, 900, 1100, 5000}[r.IntN(7)])
	}
}

func valueOf(batch, size int) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "%10d", batch), size/10)
}

// lastBatch returns the last batch of a writer, if its keys are as that one has left them.
func lastBatch(ctx context.Context, n *kv.Node, writer int) (last int, err error) {
	if text, err := n.Get(ctx, fmt.Append(nil, "last/", writer)); err == nil {
		last, _ = strconv.Atoi(string(text))
	}
	type write struct{ batch, size int }
	want := map[string]write{}
	for i := 1; i <= last; i++ {
		eachChange(writer, i, func(key string, size int) {
			if want[key] = (write{i, size}); size == 0 {
				delete(want, key)
			}
		})
	}
	for it, err := range n.Scan(ctx, fmt.Append(nil, "w", writer, "/")) {
		w, ok := want[string(it.Key)]
		if err != nil || !ok || !bytes.Equal(it.Value, valueOf(w.batch, w.size)) {
			return 0, fmt.Errorf("after batch %d, %s holds %.10q, want %+v: %v", last, it.Key,
				it.Value, w, err)
		}
		delete(want, string(it.Key))
	}
	if len(want) > 0 {
		return 0, fmt.Errorf("after batch %d, %d keys are missing", last, len(want))
	}
	return last, nil
}
