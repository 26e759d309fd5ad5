//go:build heavy

package deploysim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

var (
	firstSeed = flag.Int("first", 1, "the first seed")
	seedCount = flag.Int("seeds", 0, "how many seeds to run; by default a few")
)

// maxProcesses is how many processes of a history run at a time.
const maxProcesses = 3

// rig is a host without parts, whose client hosts are the processes of a history.
type rig struct {
	*testing.T
	random *rand.Rand
	hosts  *kvtest.Hosts
	// parts are those of the next process.
	parts   []kv.Part
	history []string
}

// forSeeds runs f for each seed, by default for that many.
func forSeeds(t *testing.T, count int, f func(*rig)) {
	if *seedCount > 0 {
		count = *seedCount
	}
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				r := &rig{T: t, random: rand.New(rand.NewPCG(uint64(seed), 0))}
				r.hosts = kvtest.NewHosts(t, 1,
					kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Parts = r.parts }))
				f(r)
			})
		})
	}
}

// note adds an event to the history.
func (r *rig) note(format string, args ...any) {
	r.history = append(r.history, fmt.Sprintf(format, args...))
}

func (r *rig) fail(format string, args ...any) {
	r.Helper()
	r.Fatalf("%s\nafter:\n  %s", fmt.Sprintf(format, args...), strings.Join(r.history, "\n  "))
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.fail("%v", err)
	}
}

// store returns the node of the host that holds the data.
func (r *rig) store() *kv.Node { return r.hosts.Node(0) }

func pick[T any](r *rig, all []T) T { return all[r.random.IntN(len(all))] }
