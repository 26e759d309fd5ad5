//go:build heavy

package badger

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/storage/crypt"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// The tests of kills, lost power and damage run again, in a process in which each store has a key.
func TestCrashesAndDamageWithAKey(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	tests := "^Test(PowerLost(With|After)|CrashesAtRandom|DamageIn|FlippedBit|WrongHeader)"
	if testkit.BySize(false, false, true) {
		tests += "|^Test(PowerLost|CrashAtEach|Kill|Damage|EmptyLogs|Suite|Build|Fault|Tail|" +
			"Renew|RoomOf|Scrub|OpenTakes|Deleted|Intents)"
	}
	// At full size these are most of the package's work, so the child gets the time that this
	// process has left. It gives up a little earlier, so that its stacks reach the report.
	timeout := 30 * time.Minute
	if deadline, ok := t.Deadline(); ok && testkit.BySize(false, false, true) {
		timeout = time.Until(deadline) / 100 * 95
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.timeout="+timeout.String(),
		"-test.v", "-test.run", tests, "-test.skip", "Rekey")
	cmd.Env = append(os.Environ(), keyedEnv+"=1")
	out, err := cmd.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("--- PASS: TestDamageInAnyFile")) {
		t.Fatalf("%v\n%s", err, out)
	}
}

// filesWith returns the names of the files that hold a text.
func filesWith(t *testing.T, dir string, text []byte) (names string) {
	t.Helper()
	paths, err := dircopy.Search(dir, text)
	check(t, err)
	for _, path := range paths {
		names += " " + filepath.Base(path)
	}
	return names
}

// Without a key the same search finds each kind of file, so it would notice if one were left out.
func TestNoFileShowsKeysOrValues(t *testing.T) {
	t.Parallel()
	known := []byte("known to the test")
	for _, key := range []byte{0, 1} {
		o := Options{Dir: t.TempDir(), MinFree: -1, Keys: keysOf(key), Hooks: Hooks{QuickKeys: 1}}
		e := openAt(t, o)
		entry := func(lsn cluster.LSN, size int) []record.Record {
			key := fmt.Appendf(nil, "%s %d", known, lsn)
			return []record.Record{
				{LSN: lsn, Slot: cluster.KeySlot(key), Key: key, Value: bytes.Repeat(known, size)},
			}
		}
		check(t, applyEntry(e, 1, entry(1, 1)))
		check(t, applyEntry(e, 2, entry(2, 100)))
		check(t, e.Close())
		e = openTest(t, o)
		check(t, applyEntry(e, 3, entry(3, 1)))
		check(t, e.Flush(t.Context()))
		plan := storage.StagePlan{History: stepsHistory(t, 1)}
		for i := range plan.Kinds {
			plan.Kinds[i] = storage.StageLog
		}
		st, err := e.Stage(plan)
		check(t, err)
		check(t, st.ApplyLog(4, entry(4, logRun/10)))
		found := filesWith(t, o.Dir, known)
		for _, kind := range []string{".sst", ".vlog", ".mem", ".journal", "staging-"} {
			if strings.Contains(found, kind) != (key == 0) {
				t.Errorf("with key %d, the text is in:%s; that is wrong for %s", key, found, kind)
			}
		}
		if key != 0 && found != "" {
			t.Errorf("the text is in:%s", found)
		}
		check(t, st.Install(4))
		want := entry(4, logRun/10)[0]
		if got, _, err := e.Get(want.Slot, want.Key, nil); !bytes.Equal(got.Value, want.Value) {
			t.Errorf("with key %d, what was staged has %d bytes: %v", key, len(got.Value), err)
		}
	}
}

func TestSavedCountsAreSealed(t *testing.T) {
	for _, key := range []byte{0, 1} {
		o := Options{Dir: t.TempDir(), MinFree: -1, Keys: keysOf(key), Hooks: Hooks{QuickKeys: 1}}
		l := newLeaving(t, o, 5, 10)
		intent := l.intent(0, 10)
		l.write(intent)
		check(t, l.Close())
		found := filesWith(t, o.Dir, intent.Key)
		if strings.Contains(found, progress.CountsName) != (key == 0) {
			t.Errorf("with key %d, the key of an intent is in:%s", key, found)
		}
		e := openTest(t, o)
		if wantIntents(t, e, 0); !e.cur.Load().uncounted {
			t.Errorf("with key %d, the saved counts were not taken", key)
		}
	}
}

// tinySizes is for tests that read or copy whole files again and again.
func tinySizes(o badger.Options) badger.Options {
	return smallSizes(o).WithMemTableSize(1 << 20).WithValueLogFileSize(1 << 20)
}

// encryptedStores returns the options of a store with key 1: closed, and killed.
func encryptedStores(t *testing.T, s script) (closed, killed Options) {
	closed = beforePowerLoss(t)
	closed.Keys, closed.Hooks.Badger = keysOf(1), tinySizes
	e := openAt(t, closed)
	s.fill(t, e, stepsHistory(t, 1), 30)
	killed = closed
	killed.Dir = copyOf(t, closed.Dir)
	check(t, e.Close())
	return closed, killed
}

func TestWrongKeyIsNoDamage(t *testing.T) {
	t.Parallel()
	s := script{seed: 1, keys: 20, long: true}
	closed, killed := encryptedStores(t, s)
	for _, o := range []Options{closed, killed} {
		var m datadir.Meta
		edit(t, filepath.Join(o.Dir, datadir.MetaFile), func(b []byte) []byte {
			check(t, json.Unmarshal(b, &m))
			return b
		})
		if m.Format <= datadir.JournalFormat {
			t.Errorf("releases without encryption know format %d", m.Format)
		}
		o.Member, o.SetAside = true, true
		for _, keys := range []crypt.Keys{keysOf(), keysOf(2), keysOf(2, 3)} {
			o.Keys = keys
			refused(t, o, storage.ErrKey, keysOf(1)[0].ID())
		}
		if _, err := Inspect(t.Context(), o.Dir, secret(2)); !errors.Is(err, storage.ErrKey) ||
			errors.Is(err, storage.ErrDamaged) {
			t.Errorf("Inspect: %v", err)
		}
		_, err := Inspect(t.Context(), o.Dir, secret(2), secret(1))
		check(t, err)
		o.Keys = keysOf(1)
		checkState(t, openTest(t, o), s.at(30), s.keys)
	}
}

// No checksum of Badger's covers these bytes, and all values depend on them.
func TestHeadersOfAnEncryptedStore(t *testing.T) {
	t.Parallel()
	s := script{seed: 1, keys: 20, long: true}
	closed, killed := encryptedStores(t, s)
	flip := func(t *testing.T, path string, at int64) {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		check(t, err)
		b := []byte{0}
		_, err = f.ReadAt(b, at)
		check(t, err)
		_, err = f.WriteAt([]byte{b[0] ^ 1}, at)
		check(t, errors.Join(err, f.Close()))
	}
	for _, o := range []Options{closed, killed} {
		for _, name := range []string{"*.vlog", badger.KeyRegistryFileName} {
			path, size := files(t, o.Dir, name)[0], int64(guard.LogHeader)
			if info, err := os.Stat(path); err == nil && name != "*.vlog" {
				size = info.Size()
			}
			for at := range size {
				flip(t, path, at)
				if _, err := Inspect(t.Context(), o.Dir, secret(1)); !errors.Is(err,
					storage.ErrDamaged) {
					t.Errorf("byte %d of %s: %v", at, name, err)
				}
				flip(t, path, at)
			}
		}
	}
	o := closed
	o.Dir = copyOf(t, o.Dir)
	check(t, os.Remove(files(t, o.Dir, badger.KeyRegistryFileName)[0]))
	refused(t, o, storage.ErrDamaged, "missing")

	loseFirstPage := func(dir string) {
		f, err := os.OpenFile(files(t, dir, "*.vlog")[0], os.O_WRONLY, 0)
		check(t, err)
		_, err = f.WriteAt(make([]byte, 4096), 0)
		check(t, errors.Join(err, f.Close()))
	}
	loseFirstPage(closed.Dir)
	refused(t, closed, storage.ErrDamaged, "no header")
	loseFirstPage(killed.Dir) // it was not flushed, and the journal has its values
	for range 2 {
		e := openTest(t, killed)
		checkState(t, e, s.at(30), s.keys)
		check(t, e.Close())
	}
}

// A value log that was flushed and has lost its header yields no noise, also if a later one exists.
func TestValuesWithoutAHeaderAreLost(t *testing.T) {
	t.Parallel()
	o := beforePowerLoss(t)
	o.Keys, o.Member = keysOf(1), true
	o.Hooks.Badger = func(o badger.Options) badger.Options {
		return smallSizes(o).WithValueLogMaxEntries(3)
	}
	l := newLeaving(t, o, 0, 0)
	for i := range 10 {
		l.write(l.entry(i, 3000))
		check(t, l.Flush(t.Context()))
	}
	check(t, l.secure(l.cur.Load()))
	o.Dir = copyOf(t, o.Dir)
	logs := files(t, o.Dir, "*.vlog")
	edit(t, logs[0], func(b []byte) []byte { clear(b[:512]); return b })
	e, kept := openTest(t, o), 0
	for i := range 10 {
		want := l.entry(i, 3000)
		got, ok, err := e.Get(want.Slot, want.Key, nil)
		if ok && !bytes.Equal(got.Value, want.Value) || err != nil {
			t.Errorf("entry %d is %.20q: %v", i, got.Value, err)
		} else if ok {
			kept++
		}
	}
	if len(logs) < 2 || kept == 0 || kept == 10 || e.Damage() == nil {
		t.Errorf("%d logs, %d values kept, damage: %v", len(logs), kept, e.Damage())
	}
}

// By itself, Badger would make another data key every ten days.
func TestOneDataKeyAndCachesThatFit(t *testing.T) {
	o := Options{Dir: t.TempDir(), MinFree: -1, Keys: keysOf(1)}
	synctest.Test(t, func(t *testing.T) {
		e := openAt(t, o)
		time.Sleep(2 * renewEvery)
		size, err := e.cur.Load().db.CacheMaxCost(badger.IndexCache, -1)
		if check(t, err); size != minIndexCache {
			t.Errorf("without tables, the cache of indexes takes up to %d bytes", size)
		}
		check(t, e.Close())
		time.Sleep(365 * 24 * time.Hour)
		for range 2 {
			check(t, openAt(t, o).Close())
		}
	})
}
