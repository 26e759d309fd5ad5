//go:build heavy

package scenario

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// killRuns is how many processes TestKill kills.
var killRuns = flag.Int("kills", testkit.BySize(3, 9, 50), "how many processes TestKill kills")

// killEnv makes a process of this test binary a child that writes until it is killed.
const killEnv = "HESSONITE_TEST_CHILD"

func TestMain(m *testing.M) {
	if arg := os.Getenv(killEnv); arg != "" {
		killChild(arg)
		return
	}
	testkit.ManyStores()
	os.Exit(m.Run())
}

const (
	killWriters = 4  // per child, each with its own keys and one write at a time
	killKeys    = 12 // per writer
)

// killArg is what a child has to know. All its writes follow from it.
type killArg struct {
	Dir  string
	Sync kv.SyncPolicy
	Seed uint64
	Life uint64 // how many children had this directory before
}

// killOp is one write. An empty value deletes, and several keys are a batch.
type killOp struct {
	keys  []int
	value string
}

// op returns the n-th write of a writer in this life.
func (a killArg) op(writer, n int) killOp {
	rnd := rand.New(rand.NewPCG(a.Seed+a.Life, uint64(writer)<<32+uint64(n)))
	op := killOp{keys: rnd.Perm(killKeys)[:1]}
	if rnd.IntN(4) == 0 {
		op.keys = rnd.Perm(killKeys)[:2+rnd.IntN(5)]
	}
	if rnd.IntN(6) > 0 {
		size := rnd.IntN(100)
		if rnd.IntN(10) == 0 {
			size = 4000 + rnd.IntN(8000) // some lie in the value log
		}
		op.value = fmt.Sprintf("life %d, writer %d, write %d %s", a.Life, writer, n, strings.Repeat("x", size))
	}
	return op
}

func killKey(writer, k int) []byte { return fmt.Appendf(nil, "w%d-%d", writer, k) }

// do carries a write out.
func (op killOp) do(ctx context.Context, n *kv.Node, writer int) (kv.Version, error) {
	var b kv.Batch
	for _, k := range op.keys {
		if op.value == "" {
			b.Delete(killKey(writer, k))
		} else {
			b.Set(killKey(writer, k), []byte(op.value))
		}
	}
	return n.Write(ctx, &b)
}

// killChild opens the directory, writes, and prints every write that was acknowledged.
func killChild(arg string) {
	var a killArg
	if err := json.Unmarshal([]byte(arg), &a); err != nil {
		panic(err)
	}
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{Dir: a.Dir, Sync: a.Sync})
	if err == nil {
		err = n.Ready(ctx)
	}
	if err != nil {
		fmt.Println("error", err)
		os.Exit(1)
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for w := range killWriters {
		wg.Go(func() {
			for i := 0; ; i++ {
				v, err := a.op(w, i).do(ctx, n, w)
				mu.Lock()
				if err != nil {
					fmt.Println("error", err)
				} else {
					fmt.Println("ack", w, i, uint64(v.Epoch()), uint64(v.LSN()))
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
}

// killAck is what a child reports about an acknowledged write.
type killAck struct{ epoch, lsn uint64 }

// kill runs a child. It kills the child after the given number of acknowledged writes or after a
// time, whichever comes first. It returns the acknowledgements of each writer, in order.
func (a killArg) kill(t *testing.T, writes int, after time.Duration) (acks [killWriters][]killAck) {
	t.Helper()
	total := 0
	testkit.KillWhen(t, testkit.SelfCommand(t, killEnv, a), after, func(line string) bool {
		var w, n int
		var ack killAck
		if _, err := fmt.Sscanf(line, "ack %d %d %d %d\n", &w, &n, &ack.epoch, &ack.lsn); err != nil || w >= killWriters || n != len(acks[w]) {
			t.Errorf("the child printed %q, want the next acknowledgement of a writer", line)
			return false
		}
		acks[w] = append(acks[w], ack)
		total++
		return total >= writes
	})
	return acks
}

// killValue is what a key holds, and the record that wrote it, if the child reported that.
type killValue struct {
	value string
	from  killAck
}

// killModel is what a directory has to hold.
type killModel struct {
	now  [killWriters][killKeys]killValue
	seen map[killAck]string // every record that was acknowledged
}

// after returns a writer's keys after a write.
func (m *killModel) after(keys [killKeys]killValue, op killOp, from killAck) [killKeys]killValue {
	for _, k := range op.keys {
		keys[k] = killValue{op.value, from}
	}
	return keys
}

// acked adds the acknowledged writes of a child. It returns the last write of each writer, for
// which no acknowledgement arrived: it may have happened or not.
func (m *killModel) acked(t *testing.T, a killArg, acks [killWriters][]killAck) (open [killWriters]killOp) {
	t.Helper()
	for w := range acks {
		for n, ack := range acks[w] {
			name, op := fmt.Sprintf("life %d, writer %d, write %d", a.Life, w, n), a.op(w, n)
			if op.value == "" {
				// A deletion has no record of its own if the keys held nothing.
				m.now[w] = m.after(m.now[w], op, killAck{})
				continue
			}
			if other := m.seen[ack]; other != "" {
				t.Fatalf("%s and %s are both record %d of epoch %d", other, name, ack.lsn, ack.epoch)
			}
			m.seen[ack] = name
			m.now[w] = m.after(m.now[w], op, ack)
		}
		open[w] = a.op(w, len(acks[w]))
	}
	return open
}

// check compares a node with the model, and returns what the writers' keys hold now.
func (m *killModel) check(t *testing.T, n *kv.Node, open [killWriters]killOp) (now [killWriters][killKeys]killValue) {
	t.Helper()
	ctx := within(t, time.Minute)
	held := map[string]kv.Item{}
	for it, err := range n.Scan(ctx, nil) {
		must(t, err)
		held[string(it.Key)] = it
	}
	for w := range now {
		same := func(keys [killKeys]killValue) error {
			for k, want := range keys {
				it, ok := held[string(killKey(w, k))]
				from := killAck{uint64(it.Version.Epoch()), uint64(it.Version.LSN())}
				if ok != (want.value != "") || string(it.Value) != want.value {
					return fmt.Errorf("%s is %.60q, want %.60q", killKey(w, k), it.Value, want.value)
				}
				if ok && want.from != (killAck{}) && from != want.from {
					return fmt.Errorf("%s is record %v, was acknowledged as %v", killKey(w, k), from, want.from)
				}
				if other := m.seen[from]; ok && want.from == (killAck{}) && other != "" && !strings.HasPrefix(want.value, other+" ") {
					return fmt.Errorf("%s is record %v, which is %s", killKey(w, k), from, other)
				}
			}
			return nil
		}
		acked, also := m.now[w], m.after(m.now[w], open[w], killAck{})
		err, errAlso := same(acked), same(also)
		switch {
		case err == nil:
			now[w] = acked
		case errAlso == nil:
			now[w] = also
		default:
			t.Fatalf("writer %d: %v; with the write that was not acknowledged: %v", w, err, errAlso)
		}
	}
	return now
}

// Whenever a process is killed, no acknowledged write is lost, batches are whole, and no two
// records share an epoch and LSN. The directory can be opened in bounded time, and so can a copy
// that was made at that moment.
func TestKill(t *testing.T) {
	seed := testseed.For(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	policies := []kv.SyncPolicy{kv.SyncNever, kv.SyncAlways, kv.SyncEvery(2 * time.Millisecond)}
	lives := min(10, max(1, *killRuns/len(policies))) // per directory; each policy has its turn
	writes := 0
	for n := 0; n < *killRuns; n += lives {
		a := killArg{Dir: t.TempDir(), Sync: policies[n/lives%len(policies)], Seed: rnd.Uint64()}
		m := &killModel{seen: map[killAck]string{}}
		for ; a.Life < uint64(min(lives, *killRuns-n)); a.Life++ {
			killOnce(t, a, m, rnd)
		}
		writes += len(m.seen)
	}
	t.Logf("%d acknowledged writes", writes)
}

func killOnce(t *testing.T, a killArg, m *killModel, rnd *rand.Rand) {
	t.Helper()
	writes, after := rnd.IntN(400), time.Minute
	if rnd.IntN(3) == 0 {
		after = time.Duration(rnd.IntN(100)) * time.Millisecond // also while it opens
	}
	open := m.acked(t, a, a.kill(t, writes, after))
	copied := filepath.Join(t.TempDir(), "copy")
	must(t, dircopy.Copy(a.Dir, copied))
	defer os.RemoveAll(copied)
	for _, dir := range []string{copied, a.Dir} {
		n, err := kv.Open(within(t, time.Minute), kv.Options{Dir: dir, Sync: a.Sync})
		if err != nil {
			t.Fatalf("life %d, %s, killed after %d writes or %v: open: %v", a.Life, a.Sync, writes, after, err)
		}
		now := m.check(t, n, open)
		must(t, n.Close())
		if dir == a.Dir {
			m.now = now
		}
	}
}
