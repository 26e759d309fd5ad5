//go:build heavy

package consensus_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var damageSeeds = flag.Uint64("damage-seeds", testkit.BySize[uint64](1, 2, 20),
	"how many seeds TestDamagedVoterHeals runs")

// damages are the ways to damage a file. at is an offset in it.
var damages = []struct {
	name string
	do   func(path string, content []byte, at int) error
}{
	{"flipped", func(path string, b []byte, at int) error {
		b = bytes.Clone(b)
		b[at] ^= 1 << (at % 3)
		return os.WriteFile(path, b, 0o600)
	}},
	{"cut", func(path string, _ []byte, at int) error { return os.Truncate(path, int64(at)) }},
	{"emptied", func(path string, _ []byte, _ int) error { return os.Truncate(path, 0) }},
	{"missing", func(path string, _ []byte, _ int) error { return os.Remove(path) }},
}

// filesOf returns the files that a voter uses, with their content.
func filesOf(t testing.TB, dir string) (names []string, content map[string][]byte) {
	content = map[string][]byte{}
	must(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		name, _ := filepath.Rel(dir, path)
		if err == nil && !e.IsDir() && !strings.HasPrefix(name, "damaged") {
			names = append(names, name)
			content[name], err = os.ReadFile(path)
		}
		return err
	}))
	return names, content
}

func shortLog(o *consensus.Options) {
	readmit(o)
	consensus.Cheap(o, time.Hour)
	o.Timing.Snapshot = 2
}

// withSnapshots returns voters that have two snapshots each, and a log that needs the second.
func withSnapshots(t *testing.T, voters int) *group {
	g := newGroup(t, voters, t.TempDir(), shortLog)
	g.all()
	g.allVote(10 * time.Second)
	for i := range 9 {
		decide(t, g.members["v1"], announce(fmt.Sprint("n", i)))
		for _, c := range g.members {
			if i%4 == 3 {
				g.until(time.Second, "it has the command", func() bool {
					return len(consensus.Decided(c).Nodes) == i+1
				})
				must(t, consensus.TakeSnapshot(c))
			}
		}
	}
	return g
}

// Whatever happens to any file, the voter is refused, or has all that it had.
func TestDamageToEachFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := withSnapshots(t, 1)
		g.kill("v1")
		dir := filepath.Join(g.dir, "v1")
		want, err := consensus.Inspect(dir)
		must(t, err)
		names, content := filesOf(t, dir)
		for _, name := range names {
			path, b := filepath.Join(dir, name), content[name]
			for i, d := range damages {
				tries := []int{testkit.BySize(12, 12, 400), 3, 1, 1}[i]
				for at := len(b) / (tries + 1); at < len(b); at += len(b)/tries + 1 {
					must(t, d.do(path, b, at))
					got, err := consensus.Inspect(dir)
					if !errors.Is(err, consensus.ErrDamaged) && !reflect.DeepEqual(got, want) {
						t.Errorf("%s %s at %d: %v, voters %v, term %d, entry %d",
							name, d.name, at, err, got.Voters, got.Term, got.Last)
					}
					must(t, os.WriteFile(path, b, 0o600))
				}
			}
		}
	})
}

// The only voter has nobody to get its state from. It changes nothing, and bootstraps no new
// cluster.
func TestOnlyVoterIsNotSetAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 1)
		g.kill("v1")
		dir := filepath.Join(g.dir, "v1")
		names, content := filesOf(t, dir)
		for _, d := range damages {
			must(t, d.do(filepath.Join(dir, names[0]), content[names[0]], 20))
			_, before := filesOf(t, dir)
			_, err := g.tryOpen("v1")
			if !errors.Is(err, consensus.ErrDamaged) || !strings.Contains(err.Error(), "backup") {
				t.Fatalf("%s: %v", d.name, err)
			}
			if _, after := filesOf(t, dir); !reflect.DeepEqual(before, after) {
				t.Errorf("%s: the files have changed", d.name)
			}
		}
	})
}

// After Recover the log is empty, and only the log's file tells that a later snapshot existed.
func TestMissingSnapshotIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := withSnapshots(t, 1)
		g.shut("v1")
		g.recover("v1")
		must(t, os.RemoveAll(g.newestSnapshot("v1")))
		if _, err := g.tryOpen("v1"); !errors.Is(err, consensus.ErrDamaged) {
			t.Fatal(err)
		}
	})
}

func (g *group) newestSnapshot(id string) (path string) {
	all, _ := filepath.Glob(filepath.Join(g.dir, id, "snapshots", "*"))
	newest := 0
	for _, p := range all {
		var term, index int
		if _, _ = fmt.Sscanf(filepath.Base(p), "%d-%d-", &term, &index); index > newest {
			path, newest = p, index
		}
	}
	return path
}

// A leader does not pass on a snapshot that was damaged while it ran. It takes a new one.
func TestLeaderReplacesItsDamagedSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := withSnapshots(t, 3)
		leader := g.leaderOf(t)
		all, _ := filepath.Glob(filepath.Join(g.dir, leader, "snapshots", "*", "meta.json"))
		for _, path := range all {
			b, err := os.ReadFile(path)
			must(t, err)
			must(t, os.WriteFile(path, bytes.ReplaceAll(b, []byte(`"ID":"v`), []byte(`"ID":"w`)),
				0))
		}
		other := g.besides(leader)[0]
		g.empty(other)
		g.allVote(10 * time.Second)
		g.kill(other)
		newest, err := os.ReadFile(filepath.Join(g.newestSnapshot(other), "meta.json"))
		if err != nil || bytes.Contains(newest, []byte(`"ID":"w`)) {
			t.Errorf("it got %s, %v", newest, err)
		}
	})
}

func (g *group) besides(id string) (others []string) {
	for _, p := range g.peers {
		if p.ID != id {
			others = append(others, p.ID)
		}
	}
	return others
}

func (g *group) damageLog(id string) {
	must(g.t, os.Truncate(filepath.Join(g.dir, id, "raft.db"), 5000))
}

// Two damaged voters found no cluster, not even with an empty one. They keep their first files
// through further damage and a crash, name the survivor, and come in after Recover.
func TestDamagedMajorityWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 3)
		g.kill("v1", "v2", "v3")
		g.moveDisk("v3", "survivor")
		g.damageLog("v1")
		g.damageLog("v2")
		_, first := filesOf(t, filepath.Join(g.dir, "v1"))
		delete(first, "raft.origin") // it stays in place
		must(t, os.Mkdir(filepath.Join(g.dir, "v1", "damaged.tmp"), 0o700))
		g.moveDisk("v1/raft.db", "v1/damaged.tmp/raft.db")
		g.open("v1")
		g.kill("v1")
		g.damageLog("v1")
		g.all()
		g.nobodyLeads()
		g.says("v1", consensus.ErrDamaged)
		g.kill("v3")
		g.lose("v3")
		g.moveDisk("survivor", "v3")
		g.open("v3")
		g.explains("v1", consensus.ErrMajorityLost, `the state is on "v3"`)
		g.shut("v3")
		g.recover("v3")
		g.open("v3")
		g.allSound()
		same(t, 1, g.members["v1"], g.members["v2"])
		time.Sleep(time.Second)
		aside, _ := filepath.Glob(filepath.Join(g.dir, "v1", "damaged*"))
		if _, kept := filesOf(t, aside[0]); len(aside) != 1 || !reflect.DeepEqual(kept, first) {
			t.Errorf("%v does not hold the first files alone", aside)
		}
	})
}

// allSound waits until all vote and hear from a leader, and none reports a fault.
func (g *group) allSound() {
	g.t.Helper()
	g.until(30*time.Second, "all vote, without a fault", func() bool {
		for _, c := range g.members {
			if s := c.Status(); s.Err != nil || s.Leader == "" || s.Committed < s.Last {
				return false
			}
		}
		return g.voting()
	})
}

// A command is decided while one voter is down. Then all die, one of the two that have the command
// is damaged, and they return in any order. No command is lost, and all vote again.
func TestDamagedVoterHeals(t *testing.T) {
	for seed := range *damageSeeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &shuffle{group: withSnapshots(t, 3), r: rand.New(rand.NewPCG(seed, 2)),
					history: map[uint64]string{}}
				s.generation = s.members["v1"].Generation()
				for round, kind := range s.r.Perm(len(damages) + 1) {
					s.damageOne(round, kind)
					s.restartAll(round)
					s.allSound()
				}
				s.finish()
			})
		})
	}
}

func (s *shuffle) decide(id, name string) {
	decide(s.t, s.members[id], announce(name))
	s.decided = append(s.decided, cluster.NodeID(name))
}

// damageOne kills all voters, and damages one. The kind after those of damages puts it back.
func (s *shuffle) damageOne(round, kind int) {
	order := s.r.Perm(3)
	victim, lagging, sound := s.peers[order[0]].ID, s.peers[order[1]].ID, s.peers[order[2]].ID
	if kind == len(damages) {
		s.copyDisk(victim)
	}
	s.kill(lagging)
	s.decide(sound, fmt.Sprint("last of round ", round))
	s.kill(victim, sound)
	if kind == len(damages) {
		s.t.Logf("%s is put back", victim)
		s.putBack(victim)
		return
	}
	dir := filepath.Join(s.dir, victim)
	names, content := filesOf(s.t, dir)
	name := names[s.r.IntN(len(names))*s.r.IntN(2)] // the log comes first, and counts most
	at := s.r.IntN(len(content[name]))
	s.t.Logf("%s of %s is %s at %d", name, victim, damages[kind].name, at)
	must(s.t, damages[kind].do(filepath.Join(dir, name), content[name], at))
}

func (s *shuffle) restartAll(round int) {
	for _, i := range s.r.Perm(3) {
		c := s.open(s.peers[i].ID)
		ctx, cancel := context.WithTimeout(context.Background(),
			time.Duration(s.r.IntN(4000))*time.Millisecond)
		cmd := announce(fmt.Sprint("start ", round, i))
		if v, err := c.Propose(ctx, cmd); err == nil {
			s.decided = append(s.decided, cmd.Node.ID)
			s.check(c, v)
		}
		cancel()
	}
}
