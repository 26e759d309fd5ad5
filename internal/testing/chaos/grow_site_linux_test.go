package chaos

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kvbalance"
)

const (
	founders = 3 // and so many copies
	// restTime is how long nothing must happen in a cluster at rest. Hosts plan once a second.
	restTime  = 1500 * time.Millisecond
	lookEvery = 100 * time.Millisecond
)

// growingSite is a site whose hosts beyond the founders come and go.
type growingSite struct {
	*site
	entries int
	up      []int      // the hosts that run
	load    [][]Client // by host
}

func newGrowingSite(t testing.TB, hosts, entries int, arg hostArg) *growingSite {
	s := &growingSite{site: newSite(t, hosts, arg), entries: entries, load: make([][]Client, hosts)}
	s.peers = founders
	return s
}

// patience bounds each wait. It is there to end a stall, and asserts no speed.
func (s *growingSite) patience() time.Duration {
	return 3*time.Minute + time.Duration(s.entries)*500*time.Microsecond
}

// add starts hosts, and their clients.
func (s *growingSite) add(hosts ...int) {
	s.start(hosts...)
	s.up = append(s.up, hosts...)
	slices.Sort(s.up)
	for _, i := range hosts {
		must(s.t, s.procs[i].call("Begin", s.load[i], new(int), s.patience()))
	}
}

func (s *growingSite) isDown(host int) {
	s.up = slices.DeleteFunc(s.up, func(i int) bool { return i == host })
}

// onAll calls f for all hosts that run, at once.
func (s *growingSite) onAll(f func(int, *proc) error) error {
	errs := make([]error, len(s.procs))
	var wg sync.WaitGroup
	for _, i := range s.up {
		wg.Go(func() { errs[i] = f(i, s.procs[i]) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (s *growingSite) fill() {
	const step = 3000
	must(s.t, s.onAll(func(i int, p *proc) (err error) {
		for n := i * step; n < s.entries && err == nil; n += founders * step {
			err = p.call("Fill", [2]int{n, min(n+step, s.entries)}, new(int), s.patience())
		}
		return err
	}))
}

// survey is what the hosts that run have seen at about one moment.
type survey struct {
	at     time.Time
	view   cluster.View // the latest
	sizes  kvbalance.Sizes
	copies map[cluster.GroupID]int // counted by hosts
	busy   []string
}

func (s *growingSite) look() survey {
	sights := make([]Sight, len(s.procs))
	must(s.t, s.onAll(func(i int, p *proc) error {
		if err := p.call("Sight", 0, &sights[i], time.Minute); err != nil {
			return fmt.Errorf("%s: %w", p.id(), err)
		}
		return nil
	}))
	out := survey{at: time.Now(), copies: map[cluster.GroupID]int{}}
	for _, i := range s.up {
		id, sight := s.procs[i].id(), &sights[i]
		v, err := cluster.DecodeView(sight.View)
		must(s.t, err)
		if v.Version >= out.view.Version {
			out.view = v
		}
		if _, listed := v.Hosts[id]; !listed || v.Placement.Copies == 0 {
			sight.Busy = append(sight.Busy, "it takes no part yet")
		}
		for _, text := range sight.Busy {
			out.busy = append(out.busy, id+": "+text)
		}
		for g := range sight.Copies {
			out.copies[g]++
		}
		for shard, bytes := range sight.Sizes {
			out.sizes[shard] = max(out.sizes[shard], bytes)
		}
	}
	return out
}

// whole reports whether every entry has its copies, on hosts that run.
func (s survey) whole() bool {
	for id := range s.view.Groups {
		if s.copies[id] < founders {
			return false
		}
	}
	return s.view.Unowned().IsEmpty()
}

// idle reports whether nothing is under way or planned.
func (s survey) idle() bool {
	for _, g := range s.view.Groups {
		if len(g.Members) != founders || !g.Move.IsZero() {
			return false
		}
	}
	return s.whole() && len(s.busy) == 0
}

// until looks at the cluster until ok is content.
func (s *growingSite) until(what string, ok func(survey) bool) survey {
	for end := time.Now().Add(s.patience()); ; time.Sleep(lookEvery) {
		now := s.look()
		if ok(now) {
			return now
		}
		if now.at.After(end) {
			s.t.Fatalf("waited %v for %s:\n%s\n%v",
				s.patience(), what, strings.Join(now.busy, "\n"), now.view)
		}
	}
}

// rest waits until the cluster has been idle and done has held for restTime. It returns the survey
// with which that began.
func (s *growingSite) rest(done func(survey) bool) (first survey) {
	s.until("the cluster to rest", func(now survey) bool {
		if !done(now) || !now.idle() {
			first = survey{}
			return false
		}
		if first.view.Version != now.view.Version {
			first = now
		}
		return now.at.Sub(first.at) >= restTime
	})
	return first
}

// noErrors verifies that no request of a client has failed.
func (s *growingSite) noErrors() {
	for _, p := range s.procs {
		text, err := os.ReadFile(Client{Dir: p.arg.Dir}.errorsFile())
		if !errors.Is(err, os.ErrNotExist) {
			must(s.t, err)
			s.t.Errorf("requests through %s have failed:\n%.3000s", p.id(), text)
		}
	}
}

// nothingLost verifies that each host has exactly the filled entries, and the last acknowledged
// write of each other key. Only the founders may run, and no client.
func (s *growingSite) nothingLost() {
	var want Digest
	for n := range s.entries {
		want.add(filledEntry(n))
	}
	keys, writes := s.entries, 0
	for _, c := range slices.Concat(s.load...) {
		acked := len(c.acks(s.t))
		keys, writes = keys+min(acked, c.Keys), writes+acked
		for n := max(0, acked-c.Keys); n < acked; n++ {
			want.add(c.entry(n))
		}
	}
	must(s.t, s.onAll(func(_ int, p *proc) error {
		var got Digest
		if err := p.call("Digest", 0, &got, s.patience()); err != nil {
			return err
		}
		for i := range got {
			if got[i] != want[i] {
				return fmt.Errorf("shard %d on %s is %+v, want %+v", i, p.id(), got[i], want[i])
			}
		}
		return nil
	}))
	var count int
	must(s.t, s.procs[0].call("Count", 0, &count, s.patience()))
	if count != keys {
		s.t.Errorf("Count is %d, want %d", count, keys)
	}
	s.t.Logf("each host has all %d entries, after %d acknowledged writes of clients", keys, writes)
}
