//go:build heavy

package kvhost

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	badgerdb "github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvlock"
)

// filesOf lists the files below a directory, which may be in use.
func filesOf(dir string) (names []string) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			names = append(names, name)
		}
		return nil
	})
	return names
}

// copyFiles copies files as cp does, but for those that are gone by then.
func (c *hosts) copyFiles(from, to string, names ...string) {
	c.Helper()
	for _, name := range names {
		src, dst := filepath.Join(from, name), filepath.Join(to, name)
		must(c.T, os.MkdirAll(filepath.Dir(dst), 0o700))
		if err := dircopy.File(src, dst); !errors.Is(err, fs.ErrNotExist) {
			must(c.T, err)
		}
		if filepath.Base(name) == datadir.MetaFile { // dircopy has made it that of an original
			text, err := os.ReadFile(src)
			must(c.T, errors.Join(err, os.WriteFile(dst, text, 0o600)))
		}
	}
}

// killAndMove kills the lone host, and returns the options for a copy of its directory.
func (c *hosts) killAndMove() Options {
	c.Helper()
	c.crash(loneID)
	o := c.loneOptions()
	from := o.Dir
	o.Dir = c.TempDir()
	c.copyFiles(from, o.Dir, filesOf(from)...)
	return o
}

func (c *hosts) startOn(o Options) *Host {
	c.Helper()
	h, err := Start(c.within(time.Minute), o)
	must(c.T, err)
	c.Cleanup(func() { must(c.T, h.Close()) })
	c.up[loneID] = h
	return h
}

// tokenOf takes and releases a lock.
func (c *hosts) tokenOf(n *kv.Node) uint64 {
	c.Helper()
	l, err := kvlock.Acquire(c.within(time.Minute), n, "lock", time.Second)
	must(c.T, err)
	must(c.T, l.Release(c.Context()))
	return l.Token()
}

func TestLoneHostStartsOnItsMovedDirectory(t *testing.T) {
	if !tellsCopies(t) {
		return
	}
	withHosts(t, func(c *hosts) {
		c.startAlone()
		c.count(loneID, 1)
		o := c.killAndMove()
		var log strings.Builder
		o.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		for i := range int64(2) { // only the first start warns
			began := time.Now()
			c.startOn(o)
			if c.count(loneID, i+2); time.Since(began) > 3*time.Second {
				c.Errorf("the start has taken %v", time.Since(began))
			}
			c.close(loneID)
			if text := log.String(); strings.Count(text, "\n") != 1 ||
				!strings.Contains(text, "its data is whole") {
				c.Errorf("want one warning, got:\n%s", text)
			}
		}
	})
}

// The original has gone on after the copy, and has handed out further tokens and versions.
func TestStartOnACopyRaisesTokensAndVersions(t *testing.T) {
	testkit.Slow(t)
	if !tellsCopies(t) {
		return
	}
	for _, forced := range []bool{false, true} {
		withHosts(t, func(c *hosts) {
			c.startAlone()
			c.count(loneID, 1)
			o := c.killAndMove()
			n := c.startAlone().Node()
			c.count(loneID, 2)
			items, err := n.GetMany(c.Context(), [][]byte{[]byte("n")})
			must(c.T, err)
			item := items[0]
			var lost uint64
			for range 10 {
				lost = c.tokenOf(n)
			}
			c.close(loneID)
			if forced {
				must(c.T, Standalone(c.Context(), o.Dir))
			}
			n = c.startOn(o).Node()
			c.count(loneID, 2)
			if token := c.tokenOf(n); token <= lost {
				c.Errorf("forced %v: the token %d follows %d", forced, token, lost)
			}
			if n.Set(c.Context(), item.Key, nil, kv.IfVersion(item.Version)) == nil {
				c.Errorf("forced %v: a version of the original is valid in the copy", forced)
			}
		})
	}
}

// A token does not make Start wait, and the next try does not take what the first has refused.
func TestIncompleteCopyOfALoneHostIsRefused(t *testing.T) {
	if !tellsCopies(t) {
		return
	}
	withHosts(t, func(c *hosts) {
		c.startAlone()
		c.count(loneID, 1)
		o := c.killAndMove()
		must(c.T, os.Remove(filepath.Join(o.Dir, nodeDir, "store-1", "PROGRESS")))
		for range 2 {
			_, err := Open(c.Context(), o)
			fails(c.T, err, kv.ErrNoOwner, "may lack acknowledged writes", "PROGRESS",
				"kvctl standalone", "kvctl restore")
		}
		must(c.T, Standalone(c.Context(), o.Dir))
		c.startOn(o)
		c.count(loneID, 2)
	})
}

func TestCopyOfALoneHostWithTwoGroupsIsRefused(t *testing.T) {
	testkit.Slow(t)
	if !tellsCopies(t) {
		return
	}
	withHosts(t, func(c *hosts) {
		h := c.startAlone()
		c.count(loneID, 1)
		must(c.T, h.Node().ReleaseSlots(c.Context(), cluster.Slots(0, 63)))
		second, err := h.openNode(c.Context(), 2)
		must(c.T, err)
		_, err = second.AssignSlots(c.within(time.Minute), cluster.Slots(0, 63))
		must(c.T, err)
		_, err = Start(c.within(time.Minute), c.killAndMove())
		fails(c.T, err, kv.ErrNoOwner, "may lack acknowledged writes", "kvctl failover -force")
	})
}

func TestStartOnACopyMayEndAtAnyStep(t *testing.T) {
	testkit.Slow(t)
	if !tellsCopies(t) {
		return
	}
	withHosts(t, func(c *hosts) {
		c.startAlone()
		c.count(loneID, 1)
		lost := c.tokenOf(c.up[loneID].Node())
		from := c.killAndMove().Dir
		for last := 1; ; last++ {
			o := c.loneOptions()
			o.Dir = c.TempDir()
			c.copyFiles(from, o.Dir, filesOf(from)...)
			failing, steps := o, 0
			private.Of(&failing.Node).Disk.Step = func(string) error {
				if steps++; steps >= last {
					return errors.New("killed")
				}
				return nil
			}
			cfg, err := newConfig(failing)
			must(c.T, err)
			err = cfg.takeCopy(c.Context())
			h := c.startOn(o)
			if c.count(loneID, 2); c.tokenOf(h.Node()) < 1e6*lost {
				c.Errorf("after step %d, the tokens were not raised", last)
			}
			if c.close(loneID); err == nil {
				c.Logf("%d steps", last)
				return
			}
		}
	})
}

// ledger is a lone host whose content follows from the number of its writes. Its memtables are so
// small that a few dozen writes cause a compaction.
type ledger struct {
	*hosts
	node   *kv.Node
	writes int
}

func (c *hosts) ledgerOptions(dir string) Options {
	o := Options{Dir: dir}
	private.Of(&o.Node).Disk.Small = true
	private.Of(&o.Node).Disk.Badger = func(o badgerdb.Options) badgerdb.Options {
		return o.WithMemTableSize(1 << 20).WithNumLevelZeroTables(2).WithValueLogFileSize(1 << 20)
	}
	return o
}

func (c *hosts) newLedger() *ledger {
	return &ledger{hosts: c, node: c.startOn(c.ledgerOptions(c.loneOptions().Dir)).Node()}
}

// changesOf returns what a write does. An empty value deletes its key.
func changesOf(write int) map[string]string {
	random := rand.New(rand.NewPCG(1, uint64(write)))
	changes := map[string]string{"writes": strconv.Itoa(write)}
	for range 60 {
		size := []int{0, 1, 150, 150, 150, 150, 150, 600}[random.IntN(8)] // 600: in the value log
		key := fmt.Sprint("key", random.IntN(1500))
		changes[key] = strings.Repeat(fmt.Sprintf("%06d", write), size)
	}
	return changes
}

func (l *ledger) write(times int) {
	l.Helper()
	for range times {
		l.writes++
		var b kv.Batch
		for key, value := range changesOf(l.writes) {
			if value == "" {
				b.Delete([]byte(key))
			} else {
				b.Set([]byte(key), []byte(value))
			}
		}
		_, err := l.node.Write(l.Context(), &b)
		must(l.T, err)
		time.Sleep(200 * time.Millisecond) // for the compactors, and for new safe positions
	}
}

// tryCopy reports whether a host starts on a directory. If so, it must have exactly the first
// writes, and no fewer than least. It tries twice,
// because a service is restarted after a refusal.
func (l *ledger) tryCopy(what, dir string, least int) (started bool) {
	l.Helper()
	defer os.RemoveAll(dir)
	h, err := Start(l.within(time.Minute), l.ledgerOptions(dir))
	if err != nil {
		h, err = Start(l.within(time.Minute), l.ledgerOptions(dir))
	}
	if err != nil {
		l.Logf("%s: %v", what, err)
		if errors.Is(err, context.DeadlineExceeded) {
			l.Errorf("%s: Start waits, and does not refuse it: %v", what, err)
		}
		return false
	}
	defer func() { must(l.T, h.Close()) }()
	got, want := map[string]string{}, map[string]string{}
	for item, err := range h.Node().Scan(l.Context(), nil) {
		must(l.T, err)
		got[string(item.Key)] = string(bytes.Clone(item.Value))
	}
	writes, _ := strconv.Atoi(got["writes"])
	for write := 1; write <= writes; write++ {
		maps.Copy(want, changesOf(write))
	}
	maps.DeleteFunc(want, func(_, value string) bool { return value == "" })
	if l.Logf("%s has %d writes", what, writes); writes < least || !maps.Equal(got, want) {
		l.Errorf("%s has %d writes, want %d or more; it has their content: %v",
			what, writes, least, maps.Equal(got, want))
	}
	return true
}

func TestCopyWithoutAnyOneFileIsWholeOrRefused(t *testing.T) {
	testkit.Slow(t)
	if !tellsCopies(t) {
		return
	}
	for how, end := range map[string]func(*hosts){
		"killed": func(c *hosts) { c.crash(loneID) }, "closed": func(c *hosts) { c.close(loneID) },
	} {
		withHosts(t, func(c *hosts) {
			l, from := c.newLedger(), c.loneOptions().Dir
			l.write(90)
			end(c)
			all := filesOf(from)
			for _, missing := range append(all, "") {
				to := c.TempDir()
				c.copyFiles(from, to, all...)
				if missing != "" {
					must(c.T, os.Remove(filepath.Join(to, missing)))
				}
				if !l.tryCopy(how+", without "+missing, to, l.writes) && missing == "" {
					c.Errorf("%s: the complete copy is refused", how)
				}
			}
		})
	}
}

func TestCopiesUnderWritesAreWholeOrRefused(t *testing.T) {
	testkit.Slow(t)
	if !tellsCopies(t) {
		return
	}
	random := rand.New(rand.NewPCG(testseed.For(t), 0))
	withHosts(t, func(c *hosts) {
		l, from := c.newLedger(), c.loneOptions().Dir
		l.write(60)
		for i := range 20 {
			to, names, least := c.TempDir(), filesOf(from), l.writes
			if i%4 > 0 { // the others go by name, as rsync does
				random.Shuffle(len(names), reflect.Swapper(names))
			}
			if i%2 == 1 { // or else most copies would only show that their journal is behind it
				at := slices.Index(names, nodeDir+"/store-1/PROGRESS")
				names[0], names[at] = names[at], names[0]
			}
			burstAt := random.IntN(len(names))
			for j, name := range names {
				if j == burstAt {
					l.write(1 + random.IntN(1<<(i%6)))
				}
				c.copyFiles(from, to, name)
			}
			l.tryCopy(fmt.Sprint("copy ", i), to, least)
		}
		to := c.TempDir()
		c.copyFiles(from, to, filesOf(from)...)
		if !l.tryCopy("a copy in a pause", to, l.writes) {
			c.Error("a copy that was made in a pause of the writes is refused")
		}
	})
}
