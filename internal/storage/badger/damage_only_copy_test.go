//go:build heavy

package badger

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// Damage may end the process in one of Badger's goroutines. So each life of the store is a process
// of its own, which prints what it has acknowledged and what it has read.

const (
	lifeEnv = "HESSONITE_BADGER_TEST_LIFE"

	lifeKeys    = 6000
	lifeBatch   = 300 // records in a log entry
	lifeBatches = 50  // that a life writes after the damage; enough for a compaction
	// keysPerBlock is more than the number of live keys that fit into a block.
	keysPerBlock = 4096 / 40
)

// life is one process that has the store open.
type life struct {
	Dir   string
	Seed  uint64
	Acked cluster.LSN
	// Damage is what happens to a file during the life, or "".
	Damage testkit.DamageWay
	// Repaired allows keys to be absent, and no read to fail.
	Repaired bool
}

func TestDamageOnTheOnlyCopy(t *testing.T) {
	testkit.Slow(t)
	if arg := os.Getenv(lifeEnv); arg != "" {
		var l life
		check(t, json.Unmarshal([]byte(arg), &l))
		l.live(t)
	}
	first := testseed.For(t)
	ways := []testkit.DamageWay{testkit.ZeroSector, testkit.FlipBit, testkit.ZeroSector,
		testkit.CutShort}
	for i := range uint64(testkit.BySize(4, 12, 200)) {
		l := life{Seed: first + i, Damage: ways[i%4]}
		t.Run(fmt.Sprint("seed ", l.Seed), func(t *testing.T) {
			l.Dir = t.TempDir()
			l.goThrough(t)
		})
	}
}

// goThrough damages a store, restarts it, and repairs it if Open refuses it.
func (l *life) goThrough(t *testing.T) {
	t.Log(l.run(t)["damaged"])
	l.Damage = ""
	refusal := ""
	for i := 0; i < 2 && refusal == ""; i++ {
		refusal = l.run(t)["refused"]
	}
	if refusal == "" {
		t.Log("outcome: the store goes on")
		return
	}
	report, err := tryRepair(t, Options{Dir: l.Dir})
	if errors.Is(err, storage.ErrDamaged) {
		t.Log("outcome: the repair refuses:", err)
		return
	}
	check(t, err)
	l.Repaired = report.Blocks > 0
	said := l.run(t)
	if said["refused"] != "" {
		if report.Blocks+report.Undone+report.Corrected > 0 {
			t.Fatal("Open refuses the repaired store:", said["refused"])
		}
		t.Log("outcome: another file than a table is damaged:", refusal)
		return
	}
	var read, lost int
	_, err = fmt.Sscan(said["opened"], &read, &lost)
	check(t, err)
	t.Logf("outcome: repaired: %d keys read, %d are lost; blocks: %d, compactions undone: %d",
		read, lost, report.Blocks, report.Undone)
	if lost > report.Blocks*keysPerBlock+lifeKeys/100 || said["failed"] != "" {
		t.Errorf("too many keys are lost, or the repaired store fails: %s", said["failed"])
	}
	if again := l.run(t)["refused"]; again != "" {
		t.Error("Open refuses the store after a restart:", again)
	}
}

// ownCrash matches the start of a crash report whose goroutine is not one of Badger's.
var ownCrash = regexp.MustCompile(`^(.+\n)+created by (github.com/hessonite|testing|time)`)

// run runs a life, and returns the rest of the last line that it has begun with each word.
func (l *life) run(t *testing.T) (said map[string]string) {
	cmd := testkit.SelfCommand(t, lifeEnv, l)
	cmd.Args = append(cmd.Args, "-test.run=^TestDamageOnTheOnlyCopy$", "-test.timeout=5m")
	var crash bytes.Buffer
	cmd.Stderr = &crash
	out, err := cmd.Output()
	said = map[string]string{}
	for line := range strings.Lines(string(out)) {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		said[word] = rest
	}
	if said["wrong"] != "" || strings.Contains(string(out), "--- FAIL") {
		t.Fatalf("after %q: %s\n%.2000s", said["damaged"], said["wrong"], out[max(0, len(out)-2000):])
	}
	if err != nil {
		_, stack, _ := strings.Cut(crash.String(), "\ngoroutine ")
		if l.Repaired || ownCrash.MatchString(stack) {
			t.Fatalf("after %q, the process has ended: %v\n%.4000s", said["damaged"], err, &crash)
		}
		t.Log("Badger has ended the process")
	}
	if acked, err := strconv.ParseUint(said["acked"], 10, 64); err == nil {
		l.Acked = cluster.LSN(acked)
	}
	return said
}

// batch returns the log entry with an LSN. It overwrites and deletes random keys.
func (l *life) batch(lsn cluster.LSN) (recs []record.Record) {
	rnd := rand.New(rand.NewPCG(l.Seed, uint64(lsn)))
	for _, i := range rnd.Perm(lifeKeys)[:lifeBatch] {
		key := fmt.Appendf(nil, "key%05d", i)
		r := record.Record{Slot: cluster.KeySlot(key), Key: key, Tombstone: rnd.IntN(5) == 0}
		if repeats := 25; !r.Tombstone {
			if rnd.IntN(50) == 0 {
				repeats = 200 // it goes to a value log
			}
			r.Value = bytes.Repeat(fmt.Appendf(nil, "%08d", lsn), repeats)
		}
		recs = append(recs, r)
	}
	return recs
}

// live is the main function of a life. It ends the process.
func (l *life) live(t *testing.T) {
	// After a fault of the disk, Badger may keep a lock for ever, which stops the bubble's clock.
	var open atomic.Pointer[Engine]
	go func() {
		for range time.Tick(20 * time.Millisecond) {
			if e := open.Load(); e != nil && errors.Is(e.cur.Load().monitor.Err(), storage.ErrDisk) {
				fmt.Println("failed", e.cur.Load().monitor.Err())
				os.Exit(0)
			}
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		o := Options{Dir: l.Dir, Node: "node", MinFree: -1}
		if l.Seed%3 == 0 {
			o.Keys = keysOf(1)
		}
		o.Hooks.Badger = func(o badger.Options) badger.Options {
			return o.WithMemTableSize(1 << 20).WithBaseTableSize(256 << 10).
				WithBaseLevelSize(1 << 20).WithNumLevelZeroTables(3)
		}
		e, err := openCheap(context.Background(), o)
		if err != nil {
			fmt.Println("refused", strings.ReplaceAll(err.Error(), "\n", "; "))
			os.Exit(0)
		}
		open.Store(e)
		(&lifeRun{life: l, t: t, e: e, want: map[string][]byte{}}).run()
		os.Exit(0)
	})
}

// lifeRun is the state of a life's process.
type lifeRun struct {
	*life
	t    *testing.T
	e    *Engine
	lsn  cluster.LSN
	want map[string][]byte // nil for a key that is deleted, or was lost before the life
}

func (r *lifeRun) run() {
	if r.e.Base().LSN < r.Acked {
		fmt.Println("wrong the store is at LSN", r.e.Base().LSN, "and has acknowledged", r.Acked)
		return
	}
	for r.lsn < r.e.Base().LSN {
		r.note(r.batch(r.lsn + 1))
	}
	read, lost := r.readAll(r.Repaired)
	fmt.Println("opened", read, lost)
	rnd := rand.New(rand.NewPCG(r.Seed, uint64(r.lsn)<<32))
	if r.Damage != "" {
		check(r.t, r.e.SetHistory(stepsHistory(r.t, 1)))
		r.write(20 + rnd.IntN(60))
		r.damage(rnd)
		if rnd.IntN(4) == 0 { // otherwise a compaction is the first to meet the damage
			r.readAll(false)
		}
	}
	r.write(lifeBatches)
	r.readAll(false)
	if fault := r.e.Fault(); fault != nil {
		fmt.Println("failed", strings.ReplaceAll(fault.Error(), "\n", "; "))
	}
	if rnd.IntN(2) == 0 { // otherwise the process is killed
		_ = r.e.Close() // it reports the fault
	}
}

// note adds the next log entry to what the store should hold.
func (r *lifeRun) note(recs []record.Record) {
	r.lsn++
	for _, rec := range recs {
		r.want[string(rec.Key)] = rec.Value
	}
}

// write writes log entries until the store fails, and leaves time for compactions.
func (r *lifeRun) write(batches int) {
	for range batches {
		recs := r.batch(r.lsn + 1)
		if applyEntry(r.e, r.lsn+1, recs) != nil || r.e.Flush(context.Background()) != nil {
			for _, rec := range recs { // the entry may or may not be there
				delete(r.want, string(rec.Key))
			}
			return
		}
		r.note(recs)
		fmt.Println("acked", uint64(r.lsn))
		if r.lsn%10 == 0 { // this makes Badger delete keys
			_ = r.e.Purge(r.lsn, 0) // the next write meets a fault too
		}
		synctest.Sleep(100 * time.Millisecond)
	}
}

// damage damages a table in two of three cases, and otherwise any file.
func (r *lifeRun) damage(rnd *rand.Rand) {
	paths, err := testkit.FilesIn(r.Dir)
	check(r.t, err)
	if rnd.IntN(3) > 0 {
		paths = slices.DeleteFunc(paths, func(p string) bool { return filepath.Ext(p) != ".sst" })
	}
	done, err := testkit.DamageFile(rnd, paths[rnd.IntN(len(paths))], r.Damage)
	check(r.t, err)
	fmt.Println("damaged", done)
}

// readAll checks that each key has its value, or that its read fails. It returns how many keys have
// their values, and how many are lost.
func (r *lifeRun) readAll(mayBeLost bool) (read, lost int) {
	for key, want := range r.want {
		got, _, err := r.e.Get(cluster.KeySlot([]byte(key)), []byte(key), nil)
		switch {
		case err != nil && r.Repaired:
			fmt.Println("wrong the repaired store cannot read", key, err)
			os.Exit(0)
		case err != nil:
		case bytes.Equal(got.Value, want):
			if want != nil {
				read++
			}
		case len(got.Value) == 0 && mayBeLost:
			lost++
			r.want[key] = nil
		default:
			fmt.Printf("wrong %s has %.8q, and should have %.8q\n", key, got.Value, want)
			os.Exit(0)
		}
	}
	return read, lost
}
