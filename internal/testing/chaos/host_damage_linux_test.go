package chaos

import (
	"flag"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
)

var damageRounds = flag.Int("damages", testkit.BySize(1, 1, 20),
	"how many rounds TestDamagedHosts plays")

// In each round all hosts are killed, and one file of one host is damaged. They start in any order,
// with any delays. No operator helps. Each read is right, nothing that was acknowledged is lost,
// and each host gets its copy and its vote back.
func TestDamagedHosts(t *testing.T) {
	t.Parallel()
	seed := seed(t)
	s := newSite(t, 3, hostArg{SyncAlways: true})
	r := &rounds{site: s, rnd: rand.New(rand.NewPCG(seed, 0))}
	l, hits := newLedger(s.fleet), map[string]int{}
	defer func() {
		l.report()
		for _, kind := range slices.Sorted(maps.Keys(hits)) {
			t.Logf("%4d rounds: %s", hits[kind], kind)
		}
	}()
	s.clients.begin(seed)
	r.start(r.anyOrder()...)
	s.ready()
	s.whole()
	for n := 1; n <= *damageRounds && !t.Failed(); n++ {
		t.Logf("round %d at %s", n, time.Now().Format(timeOfDay))
		hits[r.damageOne()]++
		s.ready()
		s.whole()
		l.enter(s.clients.collect())
	}
	s.clients.end()
	l.enter(s.clients.collect())
	l.check(s.same(30 * time.Second))
}

// damageOne plays one round, and returns the kind of file and what happened to it.
func (r *rounds) damageOne() string {
	dir := r.procs[r.anyRole()].arg.dataDir()
	r.stop(syscall.SIGKILL, r.anyOrder()...)
	done, err := testkit.DamageFile(r.rnd, r.anyFile(dir), testkit.DamageWays()[r.rnd.IntN(len(testkit.DamageWays()))])
	must(r.t, err)
	r.t.Logf("  %v", done)
	for n, i := range r.anyOrder() {
		if n > 0 {
			r.pause(4 * time.Second)
		}
		r.start(i)
	}
	return fileKind(dir, done.Path) + ", " + string(done.Way)
}

// anyFile draws a kind of file first, so that many tables do not crowd out the one log.
func (r *rounds) anyFile(dir string) string {
	paths, err := testkit.FilesIn(dir)
	must(r.t, err)
	byKind := map[string][]string{}
	for _, path := range paths {
		if kind := fileKind(dir, path); !strings.Contains(kind, "damaged") { // not what is set aside
			byKind[kind] = append(byKind[kind], path)
		}
	}
	kinds := slices.Sorted(maps.Keys(byKind))
	paths = byKind[kinds[r.rnd.IntN(len(kinds))]]
	return paths[r.rnd.IntN(len(paths))]
}

var digits = regexp.MustCompile(`[0-9]+`)

func fileKind(dir, path string) string {
	return digits.ReplaceAllString(strings.TrimPrefix(path, dir+string(filepath.Separator)), "N")
}
