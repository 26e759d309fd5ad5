//go:build heavy

package kvarchive

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/kvtest"
)

var (
	firstSeed = flag.Uint64("first", 1, "the first seed of TestSeeds")
	seedCount = flag.Int("seeds", testkit.BySize(1, 3, 100), "how many seeds TestSeeds runs")
)

// A seed runs an archive under writes. Its store is slow, fails, hangs, lists late, loses files and
// flips bits. Nodes are killed, holders stop, and a group splits. These must hold:
//
//   - While a status calls the archive good, its latest cut restores exactly, with all writes that
//     were acknowledged before LastCut. Only damage younger than twice CheckEvery excuses that.
//   - No manifest lacks a file that the test has not harmed. The store itself checks that.
//   - When the faults end, the archive becomes good again.
func TestSeeds(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+uint64(*seedCount); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) { newWorld(t, seed).live() })
		})
	}
}

// In this seed, a cut saved a group in full after its merges had failed, and the trouble stayed.
func TestSeedThatHasFailed(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) { newWorld(t, 2628).live() })
}

// world is one seed. One goroutine writes, and the test's own does all else.
type world struct {
	*rig
	seed   uint64
	random *rand.Rand
	key    Cipher         // that decrypts; nil if the archive is not encrypted
	stops  map[int]func() // of the nodes that run the archive
	harmed time.Time      // when the store was last damaged
	split  bool
	good   int // how often a cut was restored under a good status

	mu    sync.Mutex
	acked []time.Time // when each write from 1 on was acknowledged
}

// Node 0 is never killed. It writes, and the oracle asks it among others.
func newWorld(t *testing.T, seed uint64) *world {
	random := rand.New(rand.NewPCG(seed, 0))
	forgetful, shortLog := random.IntN(2) == 0, random.IntN(3) == 0
	r := newRig(t, newStore(t), 2, kvtest.Split(1+random.IntN(2)),
		kvtest.WithOptions(func(_ int, o *kv.Options) {
			if forgetful {
				o.TombstoneBytes = 200
			}
			if shortLog {
				o.LogBytes = 64 << 10
			}
		}))
	r.options = Options{Every: every, Keep: time.Duration(5+random.IntN(40)) * every,
		WarnAfter: 4 * every, CheckEvery: 4 * every, Timeout: 8 * every,
		maxSteps: 2 << random.IntN(6), damageShown: 2 * every}
	if random.IntN(4) == 0 {
		r.options.ThinAfter = r.options.Keep / 2
	}
	w := &world{rig: r, seed: seed, random: random, stops: map[int]func(){}}
	if random.IntN(3) == 0 {
		keys := newKeys(t)
		w.key, r.options.Cipher = cipherOf(t, keys), publicCipher(t, keys)
	}
	return w
}

func (w *world) live() {
	ctx, stopWriting := context.WithCancel(w.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stopWriting()
	n := w.Node(0)
	writer.Go(func() { w.write(ctx, n) })
	for _, i := range w.random.Perm(w.Len()) {
		w.stops[i] = w.run(i)
	}
	for range 10 {
		w.disturb()
		pass(time.Duration(w.random.Int64N(int64(7 * every))))
		w.judge()
	}
	w.store.setFault(nil)
	w.store.locked(func() { w.store.lag = 0 })
	pass(time.Until(w.harmed.Add(2*w.options.CheckEvery + every)))
	stopWriting()
	writer.Wait()
	w.awaitCut(0, 2*time.Minute)
	w.awaitTrouble(0, 3*time.Minute)
	if before := w.good; w.judge() == before {
		w.Errorf("the archive is not good at the end: %+v", n.Status().Archive)
	}
}

// change returns what write i does. An empty value deletes its key.
func (w *world) change(i int) map[string]string {
	random := rand.New(rand.NewPCG(w.seed, uint64(i)))
	change := map[string]string{"writes": strconv.Itoa(i)}
	for range 1 + random.IntN(4) {
		value := make([]byte, random.IntN(2)*random.IntN(6000))
		for j := range value {
			value[j] = byte(random.Uint32())
		}
		change[fmt.Sprint("key", random.IntN(60))] = string(value)
	}
	return change
}

// write repeats each write until it is acknowledged. It rests now and then.
func (w *world) write(ctx context.Context, n *kv.Node) {
	random := rand.New(rand.NewPCG(w.seed, 1<<63))
	for i := 1; wait.Sleep(ctx, every/3+time.Duration(random.IntN(12)/11)*5*every) == nil; {
		err := n.Transact(ctx, func(tx *kv.Tx) error {
			for key, value := range w.change(i) {
				if value == "" {
					tx.Delete([]byte(key))
				} else {
					tx.Set([]byte(key), []byte(value))
				}
			}
			return nil
		})
		if err == nil {
			w.mu.Lock()
			i, w.acked = i+1, append(w.acked, time.Now())
			w.mu.Unlock()
		}
	}
}

func (w *world) disturb() {
	switch victim := 1 + w.random.IntN(w.Len()-1); w.random.IntN(12) {
	case 0, 1, 2:
		w.store.setFault(w.drawFault())
	case 3, 4:
		w.store.setFault(nil)
	case 5:
		// In place of listDelay, a sweep allows for half of the time for which all cuts are kept.
		w.store.locked(func() {
			w.store.lag = cmp.Or(w.options.ThinAfter, w.options.Keep) * 4 / 10
		})
	case 6, 7:
		w.harm()
	case 8:
		i := w.random.IntN(w.Len())
		w.stops[i]()
		w.stops[i] = w.run(i)
	case 9, 10:
		if g,
			_ := w.Node(0).View().GroupOf(cluster.NodeID(kvtest.ID(victim))); len(g.InSync()) > 1 {
			w.Kill(victim)
			w.stops[victim]()
			pass(3 * every)
			w.Restart(victim)
			w.stops[victim] = w.run(victim)
		}
	case 11:
		if !w.split {
			ctx, cancel := context.WithTimeout(w.Context(), 10*every)
			defer cancel()
			_, err := w.Node(0).Split(ctx, cluster.Slots(0, 4095), []string{kvtest.ID(1)})
			w.split = err == nil
		}
	}
}

// drawFault returns a fault that strikes some calls of the store.
func (w *world) drawFault() fault {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(w.random.Uint64(), 0))
	kind, percent := random.IntN(4), 5+random.IntN(60)
	return func(ctx context.Context, _, name string) error {
		mu.Lock()
		strikes, delay := random.IntN(100) < percent, time.Duration(random.Int64N(int64(every)))
		mu.Unlock()
		switch {
		case kind == 0 && (strings.HasSuffix(name, "_full") || strings.HasSuffix(name, "_merged")):
			return wait.Sleep(ctx, 10*delay)
		case kind == 0, !strikes:
			return nil
		case kind == 1:
			return wait.Sleep(ctx, delay)
		case kind == 2:
			pass(4 * delay) // and it ignores its context
			return nil
		}
		return errAway
	}
}

// harm damages the last manifest or a file that it needs, and now and then any object.
func (w *world) harm() {
	names := w.store.names("")
	if cuts := w.store.cuts(); len(cuts) > 0 && w.random.IntN(4) > 0 {
		last := cuts[len(cuts)-1]
		w.store.locked(func() { names = append([]string{last}, w.store.needs[last]...) })
	}
	if len(names) > 0 {
		w.store.harm(names[w.random.IntN(len(names))], w.random.IntN(1500)-500)
		w.harmed = time.Now()
	}
}

// judge restores the latest cut if a node calls the archive good. It returns w.good.
func (w *world) judge() int {
	var promised time.Time
	for i := range w.Len() {
		if a := w.Node(i).Status().Archive; a.Age <= a.WarnAfter && a.Trouble == "" &&
			a.LastCut.After(promised) {
			promised = a.LastCut
		}
	}
	if promised.IsZero() {
		return w.good
	}
	now := time.Now()
	if err := w.checkLatest(w.store.sound(), promised); err == nil {
		w.good++
	} else if now.Sub(w.harmed) > 2*w.options.CheckEvery {
		w.Fatalf("at %v the archive is called good: %v", now, err)
	}
	return w.good
}

func (w *world) checkLatest(s Store, promised time.Time) error {
	m, err := Find(w.Context(), s, time.Now().Add(time.Hour), "")
	if err != nil {
		return err
	}
	found, _, err := entriesOf(w.Context(), s, m.WithCipher(w.key))
	if err != nil {
		return err
	}
	writes, _ := strconv.Atoi(found["writes"])
	want := map[string]string{}
	for i := 1; i <= writes; i++ {
		maps.Copy(want, w.change(i))
	}
	maps.DeleteFunc(want, func(_, value string) bool { return value == "" })
	if !maps.Equal(found, want) { // no damage excuses this
		w.Fatalf("the cut of %v is not the state after %d writes", m.Time, writes)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if least, _ := slices.BinarySearchFunc(w.acked, promised, time.Time.Compare); writes < least {
		return errors.New("the latest cut lacks acknowledged writes")
	}
	return nil
}
