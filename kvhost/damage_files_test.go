//go:build heavy

package kvhost_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/testing/dircopy"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

const putBack testkit.DamageWay = "older copy"

const (
	harmKeys  = 60
	lastRound = 4
)

var storeFiles = []string{"META", "CURRENT", "*.sst", "*.vlog", "*.mem", "*.journal", "MANIFEST",
	"KEYREGISTRY", "DISCARD", "SAFE", "PROGRESS", "VLOGS"}

// harm is one way to damage one kind of file at one moment.
type harm struct {
	*testing.T
	kind, when string
	way        testkit.DamageWay
	r          *rand.Rand
	older      string // a copy of the directory from an earlier round
}

// eachHarm runs f for each combination. The smaller sizes take only some.
func eachHarm(t *testing.T, kinds []string, every int, f func(*harm)) {
	n := 0
	for _, kind := range kinds {
		for _, when := range []string{"closed", "killed", "running"} {
			for _, way := range append(testkit.DamageWays(), testkit.EmptyFile, putBack) {
				if n++; n%every != 0 || kind == "*.mem" && when == "closed" {
					continue
				}
				t.Run(fmt.Sprint(kind, ",", when, ",", way), func(t *testing.T) {
					h := &harm{t, kind, when, way, rand.New(rand.NewPCG(testseed.For(t), 0)),
						filepath.Join(t.TempDir(), "older")}
					if h.inRealTime() {
						f(h)
						return
					}
					kvtest.Bubble(t, func(t *testing.T) { h.T = t; f(h) })
				})
			}
		}
	}
}

// inRealTime reports whether Badger may leave goroutines behind, which a bubble does not allow.
func (h *harm) inRealTime() bool {
	return h.kind == "*.vlog" && h.when == "running" && (h.way == testkit.CutShort || h.way == testkit.EmptyFile)
}

// pass lets virtual time pass.
func (h *harm) pass(d time.Duration) {
	if !h.inRealTime() {
		<-time.After(d)
	}
}

// harmValue returns what a key holds after a round, or nil. Each round writes fewer keys, so that
// live and replaced values lie in all files.
func harmValue(key, round int) []byte {
	round = min(round, 1+key%lastRound)
	if key%7 == round {
		return nil
	}
	return bytes.Repeat(fmt.Appendf(nil, "%02d of %d,", key, round), []int{2, 40, 400}[key%3])
}

func (h *harm) write(n *kv.Node, round int) {
	var b kv.Batch
	for key := range harmKeys {
		switch value := harmValue(key, round); {
		case 1+key%lastRound < round:
		case value == nil:
			b.Delete(fmt.Append(nil, key))
		default:
			b.Set(fmt.Append(nil, key), value)
		}
	}
	_, err := n.Write(tc.Within(h.T, time.Minute), &b)
	tc.Must(h.T, err)
}

// goOn writes the rounds after the first. The last one is not in a safe position yet.
func (h *harm) goOn(n *kv.Node, dir string) {
	h.write(n, 2)
	h.pass(11 * time.Second)
	tc.Must(h.T, dircopy.Copy(dir, h.older))
	h.write(n, 3)
	h.pass(11 * time.Second)
	h.write(n, lastRound)
	h.pass(time.Second)
}

// files returns those of the kind. It leaves out the value logs that have only a header.
func (h *harm) files(dir string) []string {
	all, err := testkit.FilesIn(dir)
	tc.Must(h.T, err)
	return slices.DeleteFunc(all, func(path string) bool {
		info, err := os.Stat(path)
		is, _ := filepath.Match(h.kind, filepath.Base(path))
		return !is || err != nil || h.kind == "*.vlog" && info.Size() < 100
	})
}

func (h *harm) strike(dir string) {
	files := h.files(dir)
	if h.way == putBack {
		older := h.files(h.older)
		tc.Must(h.T, os.Rename(older[len(older)-1], files[len(files)-1]))
		return
	}
	done, err := testkit.DamageFile(h.r, files[h.r.IntN(len(files))], h.way)
	tc.Must(h.T, err)
	h.Log(done)
}

// read returns how many keys give an error. Any other key must have its last value.
func (h *harm) read(n *kv.Node, opts ...kv.ReadOption) (failed int) {
	h.Helper()
	for key := range harmKeys {
		got, err := n.Get(tc.Within(h.T, 10*time.Second), fmt.Append(nil, key), opts...)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			failed++
		} else if want := harmValue(key, lastRound); !bytes.Equal(got, want) {
			h.Fatalf("%s: key %d: got %.20q, want %.20q", n.Status().ID, key, got, want)
		}
	}
	return failed
}

// strikeRunning damages the files of an open node, and reads. Damage to the keys or the index of a
// table can hide an entry until the scrub comes by, so for a table it waits for that.
func (h *harm) strikeRunning(n *kv.Node, dir string) {
	if h.strike(dir); h.kind == "*.sst" {
		h.pass(5*time.Minute + 10*time.Second)
	}
	h.read(n)
}

// Whatever happens to a file of the only copy, each read gives the right value or an error.
func TestEachDamageOnOneNode(t *testing.T) {
	testkit.Slow(t)
	eachHarm(t, storeFiles, 1, func(h *harm) {
		o := kv.Options{Dir: filepath.Join(h.TempDir(), "node")}
		private.Of(&o).Disk = badger.Hooks{Small: true, FileID: func(string) string { return "f" }}
		open := func() *kv.Node {
			n, err := kv.Open(h.Context(), o)
			if err == nil {
				h.Cleanup(func() { _ = n.Close() })
			} else if !errors.Is(err, kv.ErrDamaged) {
				h.Fatal(err)
			}
			return n
		}
		n := open()
		h.write(n, 1)
		tc.Must(h.T, n.Close())
		n = open()
		switch h.goOn(n, o.Dir); h.when {
		case "running":
			h.strikeRunning(n, o.Dir)
		case "killed":
			tc.Must(h.T, dircopy.Copy(o.Dir, o.Dir+"-left"))
			o.Dir += "-left"
		}
		if _ = n.Close(); h.when != "running" {
			h.strike(o.Dir)
		}
		switch n = open(); {
		case n != nil:
			// Only long values may be lost, and a third of the values is long.
			if failed := h.read(n); failed > harmKeys/3 || failed > 0 && n.Status().Damage == nil {
				h.Errorf("%d keys are lost; the status has %v", failed, n.Status().Damage)
			}
		case h.kind == "*.vlog" && h.way != testkit.FlipBit, h.kind == "*.sst" && h.way == testkit.FlipBit:
			h.Error("the intact keys cannot be read") // a flip may hit the header of a log
		}
	})
}

// Whatever happens to a file of the primary, three hosts end with three right copies.
func TestEachDamageOnThreeHosts(t *testing.T) {
	testkit.Slow(t)
	kinds := append([]string{"raft.db", "host.json"}, storeFiles...)
	eachHarm(t, kinds, testkit.BySize(11, 11, 1), func(h *harm) {
		var dirs [3]string
		c := kvtest.NewHosts(h.T, 3,
			kvtest.WithHostOptions(func(i int, o *kvhost.Options) { dirs[i] = o.Dir }))
		h.write(c.Node(0), 1)
		c.Restart(0, 1, 2)
		c.Settle()
		p := c.Primary([]byte("0"))
		switch h.goOn(c.Node(p), dirs[p]); h.when {
		case "running":
			h.strikeRunning(c.Node(p), dirs[p])
			c.Kill(p) // some files are read only at a start
		case "killed":
			c.Kill(p)
			h.strike(dirs[p])
		case "closed":
			c.Stop(p)
			h.strike(dirs[p])
		}
		c.Start(p)
		h.read(c.Node(p))
		c.Settle()
		for i := range dirs {
			s := c.Node(i).Status()
			if failed := h.read(c.Node(i), kv.Stale(time.Minute)); failed > 0 || s.Keys == 0 {
				h.Errorf("%s is %v, and has lost %d keys", s.ID, s.State, failed)
			}
		}
	})
}
