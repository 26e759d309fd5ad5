package rig

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"testing"
)

// Seeds is a range of seeds.
type Seeds struct {
	First uint64
	Count int
}

// SeedFlags defines the flags -first, -seeds and -seed of a simulation, and returns the range that
// they set. Without them, it has count seeds from 1 on.
func SeedFlags(count int) *Seeds {
	s := new(Seeds)
	flag.Uint64Var(&s.First, "first", 1, "the first seed to run")
	flag.IntVar(&s.Count, "seeds", count, "how many seeds to run, from -first on")
	flag.Func("seed", "the one seed to run, such as one that has failed", func(text string) error {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return err
		}
		*s = Seeds{First: seed, Count: 1}
		return nil
	})
	return s
}

// FlagGiven reports whether the command line sets one of these flags.
func FlagGiven(names ...string) bool {
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || slices.Contains(names, f.Name) })
	return given
}

// Run calls RunSeed for each seed in turn, so that -failfast ends it at the first failure.
func (s Seeds) Run(t *testing.T, run func(t *testing.T, seed uint64)) {
	for i := range uint64(s.Count) {
		RunSeed(t, s.First+i, run)
	}
}

// RunSeed runs a seed as a subtest. If that fails, its log ends with the flags that repeat it.
func RunSeed(t *testing.T, seed uint64, run func(t *testing.T, seed uint64)) {
	t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
		defer func() {
			if t.Failed() {
				t.Logf("to repeat it: -run '%s$' -count 20 -seed %d", t.Name(), seed)
			}
		}()
		run(t, seed)
	})
}
