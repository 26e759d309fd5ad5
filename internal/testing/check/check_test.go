//go:build heavy

package check

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/replica"
)

var (
	disks  = [numNodes]cluster.StoreKind{cluster.DiskStore, cluster.DiskStore, cluster.DiskStore}
	memory = [numNodes]cluster.StoreKind{}
)

// cost is how many states a search has, which decides when it runs.
type cost int

const (
	small  cost = iota // always, also under the race detector
	medium             // without the race detector
	large              // the same, and only at the long size
)

// searches are the bounds within which every state is visited.
var searches = []struct {
	Config
	cost   cost
	memory bool
}{
	// From nothing, and with one node attaching: the sync itself.
	{Config{Name: "empty, three orders", Start: Empty, Orders: 3, Epochs: 2, Records: 1,
		InFlight: 1}, small, false},
	{Config{Name: "attaching, messages outlive attempts", Start: Attaching, Epochs: 2, Records: 2,
		InFlight: 2, Reorder: true}, small, false},
	{Config{Name: "attaching, one fault", Start: Attaching, Faults: 1, Epochs: 3, Records: 2,
		InFlight: 1}, medium, false},
	{Config{Name: "attaching, one fault, in memory", Start: Attaching, Faults: 1, Epochs: 3,
		Records: 2, InFlight: 1}, medium, true},
	{Config{Name: "attaching, one order", Start: Attaching, Orders: 1, Epochs: 3, Records: 2,
		InFlight: 1}, large, false},
	{Config{Name: "attaching, two faults", Start: Attaching, Faults: 2, Epochs: 2, Records: 1},
		large, false},
	// The failure that this library exists to prevent: the primary dies during the first sync, the
	// node is detached, the primary is forgotten, and the node is given the slot.
	{Config{Name: "the story", Start: Attaching, Faults: 1, Orders: 2, Epochs: 2, Records: 1,
		Stay: true, Only: []uint8{stDie, stForget, stOpen}}, small, false},
	// A complete group.
	{Config{Name: "complete, one fault", Start: Complete, Faults: 1, Epochs: 3, Records: 2},
		large, false},
	{Config{Name: "complete, one fault, messages on their way", Start: Complete, Faults: 1,
		Epochs: 3, Records: 1, InFlight: 1}, large, false},
	{Config{Name: "complete, one fault, in memory", Start: Complete, Faults: 1, Epochs: 3,
		Records: 1}, medium, true},
	{Config{Name: "complete, one order", Start: Complete, Orders: 1, Epochs: 3, Records: 2},
		large, false},
	{Config{Name: "complete, one order, messages on their way", Start: Complete, Orders: 1,
		Epochs: 3, Records: 1, InFlight: 1}, medium, false},
	{Config{Name: "hand-over and death", Start: Complete, Faults: 1, Orders: 1, Epochs: 2,
		Records: 1, Only: []uint8{stDie, stHandOver}}, large, false},
	{Config{Name: "failover and the end of a lease", Start: Complete, Faults: 1, Orders: 1,
		Epochs: 2, Records: 1, Only: []uint8{stExpire, stFailover}}, large, false},
	{Config{Name: "two deaths", Start: Complete, Faults: 2, Epochs: 3, Records: 2, InFlight: 1,
		Stay: true, Only: []uint8{stDie}}, medium, false},
	{Config{Name: "two cuts", Start: Complete, Faults: 2, Epochs: 3, Records: 2,
		Only: []uint8{stCut, stHang, stShrink}}, medium, false},
	{Config{Name: "commands lost and doubled", Start: Complete, Faults: 1, Orders: 1, Epochs: 2,
		Records: 1, Only: []uint8{stLose, stDouble, stFailover, stHandOver}}, medium, false},
	{Config{Name: "detach and add", Start: Complete, Orders: 2, Epochs: 2, Records: 1,
		Only: []uint8{stDetach, stAdd}}, medium, false},
	// One replica, or both, leave with the slot.
	{splitting("a split", 0, 0), small, false},
	{splitting("a split and a death", 1, 0, stDie), medium, false},
	{splitting("a split and another fault", 1, 0, stLose, stDouble, stExpire, stCut, stShrink),
		medium, false},
	{splitting("a split and a failover", 0, 1, stFailover), large, false},
}

// splitting is the bounds of a split with so many faults and other orders.
func splitting(name string, faults, orders int, only ...uint8) Config {
	return Config{Name: name, Start: Complete, Split: true, Faults: faults, Orders: 1 + orders,
		Epochs: 2, Records: 1, Stay: true, Only: append(only, stPlan)}
}

func (cfg Config) with(d Defects) Config {
	cfg.Defects = d
	return cfg
}

// TestEveryState visits every state within the bounds. In each, never two nodes serve the slot,
// nobody recovers while it leads or is unassigned, every member that can be promoted has all that
// was acknowledged or seen; and from each there is a path to rest, at which every decided promotion
// has been carried out.
func TestEveryState(t *testing.T) {
	limit := testkit.BySize(small, medium, large)
	if underRace {
		limit = small
	}
	for _, search := range searches {
		if search.cost > limit {
			continue
		}
		t.Run(search.Name, func(t *testing.T) {
			t.Parallel()
			cfg := search.Config
			if !search.memory {
				cfg.Kinds = disks
			}
			begin := time.Now()
			r, err := New(cfg).Run()
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%s: %s, in %v", cfg, r, time.Since(begin).Round(time.Millisecond))
			if err := r.Err(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// TestPlantedDefects: a check that finds nothing is worth what it finds when something is there.
func TestPlantedDefects(t *testing.T) {
	testkit.Slow(t)
	for _, cfg := range []Config{
		{Name: "a flag beside the state", Start: Attaching, Records: 1, Epochs: 2, InFlight: 1, Defects: Defects{Flag: true}},
		{Name: "an attempt's number is not checked", Start: Attaching, Records: 1, Epochs: 2, InFlight: 2, Reorder: true, Defects: Defects{NoAttemptCheck: true}},
		{Name: "no deadline of receiving", Start: Attaching, Faults: 2, Records: 1, Epochs: 2, Only: []uint8{stHang, stBehind}, Defects: Defects{NoDeadline: replica.ReceiveDeadline}},
		{Name: "no deadline of connecting", Start: Attaching, Faults: 2, Records: 1, Epochs: 2, InFlight: 1, Only: []uint8{stHang, stBehind}, Defects: Defects{NoDeadline: replica.ConnectDeadline}},
		{Name: "no deadline of catching up", Start: Attaching, Faults: 2, Records: 1, Epochs: 2, Only: []uint8{stHang, stBehind}, Defects: Defects{NoDeadline: replica.CatchUpDeadline}},
		{Name: "no deadline of draining", Start: Complete, Faults: 1, Orders: 1, Records: 1, Epochs: 2, Stay: true, Only: []uint8{stDie, stHandOver}, Defects: Defects{NoDeadline: replica.DrainDeadline}},
		{Name: "a switch before the prefix is whole", Start: Attaching, Records: 2, Epochs: 2, InFlight: 1, Defects: Defects{EarlySwitch: true}},
		{Name: "a lease is not waited for", Start: Complete, Orders: 1, Records: 1, Epochs: 2, Only: []uint8{stFailover}, Defects: Defects{NoLeaseWait: true}},
		{Name: "a seal is not obeyed", Start: Complete, Orders: 1, Records: 1, Epochs: 2, InFlight: 1, Only: []uint8{stFailover}, Defects: Defects{NoSeal: true}},
		{Name: "a staging store acknowledges", Start: Attaching, Records: 2, Epochs: 2, InFlight: 1, Defects: Defects{AckStaging: true}},
		{Name: "proposed members are not waited for", Start: Attaching, Records: 2, Epochs: 2, InFlight: 1, Defects: Defects{NoUnion: true}},
		{Name: "a primary serves in its former self's epoch", Start: Attaching, Faults: 1, Records: 1, Epochs: 2, InFlight: 1, Defects: Defects{SameEpoch: true}},
		splitting("a primary serves while its split is open", 0, 0).with(Defects{Resume: true}),
		splitting("a store keeps its old name", 0, 0).with(Defects{NoName: true}),
	} {
		t.Run(cfg.Name, func(t *testing.T) {
			if cfg.Kinds == memory {
				cfg.Kinds = disks
			}
			r, err := New(cfg).Run()
			if err != nil {
				t.Fatal(err)
			}
			if r.Violation == "" {
				t.Fatalf("not found in %s", r)
			}
			t.Logf("found in %d states, after %d steps: %s", r.States, len(r.Path)/2, r.Violation)

			cfg.Defects = Defects{}
			r, err = New(cfg).Run()
			if err != nil || r.Err() != nil {
				t.Fatalf("found without the defect too: %v, %v", err, r.Err())
			}
		})
	}
}

// TestModelGetsAnywhere: searches that find nothing must have come to where something could go
// wrong.
func TestModelGetsAnywhere(t *testing.T) {
	testkit.Slow(t)
	for _, want := range []struct {
		name string
		cfg  Config
		goal func(*Checker, *state) bool
	}{
		{"the node that could not attach leads a group of its own and serves the slot",
			Config{Start: Attaching, Faults: 1, Orders: 2, Epochs: 2, Records: 1, Stay: true, Only: []uint8{stDie, stForget, stOpen}},
			func(_ *Checker, s *state) bool {
				return s.nodes[1].serves() && s.nodes[1].group == 2 && !s.nodes[0].has(alive)
			}},
		{"a replica leads after its primary died, with what was acknowledged",
			Config{Start: Complete, Faults: 1, Epochs: 2, Records: 1, Stay: true, Only: []uint8{stDie}},
			func(_ *Checker, s *state) bool {
				return s.nodes[1].serves() && s.nodes[1].epoch == 2 && s.safe == 1 && !s.nodes[0].has(alive)
			}},
		{"the old primary follows, and its tail is gone",
			Config{Start: Complete, Orders: 1, Epochs: 2, Records: 1, InFlight: 1, Only: []uint8{stFailover}},
			func(_ *Checker, s *state) bool {
				n := &s.nodes[0]
				return n.state() == replica.Following && n.epoch == 2 && s.records[0] == 1 && n.base == 0
			}},
		{"a hand-over is cancelled, and the primary goes on",
			Config{Start: Complete, Orders: 1, Epochs: 2, Only: []uint8{stHandOver}},
			func(c *Checker, s *state) bool {
				return s.orders == 0 && s.nodes[0].serves() && s.nodes[0].epoch == 1 && c.views.get(s.view).Version >= 10
			}},
		{"both parts of a split have a primary, and the new one has what was acknowledged",
			splitting("", 0, 0),
			func(_ *Checker, s *state) bool {
				return s.nodes[0].serves() && s.nodes[1].serves() && s.safe == 1 &&
					s.records[0] == 1 &&
					s.nodes[2].group == born && s.nodes[2].state() == replica.Following
			}},
		{"everybody leads once",
			Config{Start: Complete, Orders: 2, Epochs: 3, Only: []uint8{stFailover}},
			func(_ *Checker, s *state) bool { return s.nodes[2].serves() && s.nodes[2].epoch == 3 }},
	} {
		t.Run(want.name, func(t *testing.T) {
			want.cfg.Kinds = disks
			c, reached := New(want.cfg), 0
			c.watch = func(s *state) {
				swapped := c.swapped(s)
				if want.goal(c, s) || want.goal(c, &swapped) {
					reached++
				}
			}
			r, err := c.Run()
			if err != nil || r.Err() != nil {
				t.Fatalf("%v, %v", err, r.Err())
			}
			if reached == 0 {
				t.Errorf("not reached in %s", r)
			}
		})
	}
}

// TestRandomWalks goes beyond the bounds of TestEveryState, by ways that the seed decides.
func TestRandomWalks(t *testing.T) {
	testkit.Slow(t)
	walks := *walksFlag
	if underRace {
		walks = min(walks, 20)
	}
	for _, cfg := range []Config{
		{Name: "complete", Start: Complete, Kinds: disks},
		{Name: "complete in memory", Start: Complete, Kinds: memory},
		{Name: "attaching", Start: Attaching, Kinds: disks},
		{Name: "splitting", Start: Complete, Kinds: disks, Split: true},
		{Name: "mixed", Start: Complete, Kinds: [numNodes]cluster.StoreKind{cluster.MemoryStore, cluster.DiskStore, cluster.MemoryStore}},
	} {
		t.Run(cfg.Name, func(t *testing.T) {
			t.Parallel()
			cfg.Faults, cfg.Orders, cfg.Epochs, cfg.Records, cfg.InFlight, cfg.Reorder = 4, 4, 6, 2, 2, true
			seed := *seedFlag
			if seed == 0 {
				seed = testseed.For(t)
			}
			r, err := New(cfg).Walk(seed, walks, 250)
			t.Logf("seed %d: %d walks, %d steps, %d views", seed, r.States, r.Edges, r.Views)
			if err != nil {
				t.Fatal(err)
			}
			if err := r.Err(); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		})
	}
}

var walksFlag = flag.Int("walks", testkit.BySize(50, 50, 300), "random walks of each kind")

var seedFlag = flag.Uint64("seed", 0, "walk the ways of this seed again; 0: from TEST_SEED")

// TestWalksRepeat: the same seed walks the same ways.
func TestWalksRepeat(t *testing.T) {
	cfg := Config{Start: Complete, Kinds: disks, Faults: 2, Orders: 2, Epochs: 3, Records: 2, InFlight: 2, Reorder: true}
	first, err := New(cfg).Walk(7, 5, 100)
	if err != nil {
		t.Fatal(err)
	}
	again, err := New(cfg).Walk(7, 5, 100)
	if err != nil || again.Edges != first.Edges || again.Views != first.Views {
		t.Errorf("first %s, then %s, %v", first, again, err)
	}
}

// TestSearchIsSound: renaming the replicas twice changes nothing, and both names of a state have
// one fingerprint.
func TestSearchIsSound(t *testing.T) {
	c := New(Config{Start: Complete, Kinds: disks, Faults: 2, Orders: 2, Epochs: 3, Records: 2, InFlight: 2, Reorder: true})
	s, err := c.start()
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, 1))
	for range 3000 {
		swapped := c.swapped(&s)
		back := c.swapped(&swapped)
		if back != s || c.fingerprint(&swapped) != c.fingerprint(&s) {
			t.Fatalf("%s\n%s\n%s", c.describe(&s), c.describe(&swapped), c.describe(&back))
		}
		if (c.broken(&s) == "") != (c.broken(&swapped) == "") || c.rests(&s) != c.rests(&swapped) {
			t.Fatalf("judged by its names: %s", c.describe(&s))
		}
		from, n := s, 0
		c.expand(&from, func(_ step, t *state) {
			if n++; rng.IntN(n) == 0 {
				s = *t
			}
		})
	}
}

// TestStepsHaveNames that tell who does what.
func TestStepsHaveNames(t *testing.T) {
	seen := map[string]bool{}
	for kind := range numSteps {
		name := step{kind, 1, 2}.String()
		if name == "" || seen[name] {
			t.Errorf("step %d is called %q", kind, name)
		}
		seen[name] = true
	}
}
