package kvarchive

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/packed"
)

const (
	// A chain that cannot be merged ends at these limits, and the next cut saves its group in full.
	maxRuns  = 1000
	maxFiles = 100_000
	// minMerge is the size of the files on top of a full one from which on it is worth replacing.
	minMerge = 256 << 10
)

// chain is what a restore of one group reads: a full file, and the others on top.
type chain struct {
	Group   cluster.GroupID `json:"id"`
	Name    string          `json:"name"`
	Slots   cluster.SlotSet `json:"slots"`
	Version kv.Version      `json:"version"` // of the last file
	Runs    []run           `json:"runs,omitempty"`
	// Excess means that the full file is from before a split, and holds other slots too.
	Excess bool `json:"excess,omitempty"`
	// Saved is when the full file was made. Earlier releases do not note it.
	Saved time.Time `json:"saved,omitzero"`
	links           // in place of Runs, in format 1
}

// run is a row of files with consecutive numbers. Only steps come in runs of more than one.
type run struct {
	file               // the first
	Files   int        `json:"files"`
	Version kv.Version `json:"version"` // of the last file
	Records int64      `json:"records"`
	// Measure adds up those of the files. See measureOf.
	packed.Measure
}

// measureOf returns what a file adds to its run. Its sum depends on its number, so that two files
// cannot change places unnoticed.
func measureOf(f file, m packed.Measure) packed.Measure {
	m.Sum = packed.SumOf(binary.BigEndian.AppendUint64(m.Sum[:], f.Attempt.count))
	return m
}

func addMeasures(a, b packed.Measure) packed.Measure {
	for i := range a.Sum {
		a.Sum[i] ^= b.Sum[i]
	}
	return packed.Measure{Stored: a.Stored + b.Stored, Plain: a.Plain + b.Plain, Sum: a.Sum}
}

// UnmarshalJSON refuses an empty run at once. A list of those would take many times its size.
func (r *run) UnmarshalJSON(text []byte) error {
	type fields run
	if err := json.Unmarshal(text, (*fields)(r)); err != nil {
		return err
	}
	if !r.Kind.valid() || r.Attempt == (attempt{}) || r.Files < 1 || r.Files > maxFiles ||
		r.Stored < 1 || r.Plain < 1 {
		return errors.New("a run of files is malformed")
	}
	return nil
}

func (r run) all() iter.Seq[file] {
	return func(yield func(file) bool) {
		for f := r.file; f.Attempt.count != r.end() && yield(f); f.Attempt.count++ {
		}
	}
}

// from returns the files of the run after the first n, without their measure.
func (r run) from(n int) run {
	r.Attempt.count += uint64(n)
	return run{file: r.file, Files: r.Files - n}
}

// end returns the number after that of the last file.
func (r run) end() uint64 { return r.Attempt.count + uint64(r.Files) }

func (r run) overlaps(other run) bool {
	return r.series() == other.series() && r.Attempt.count < other.end() &&
		other.Attempt.count < r.end()
}

// with returns the chain with more files. It shares no memory with c.
func (c chain) with(runs ...run) chain {
	c.Runs = slices.Clone(c.Runs)
	for _, r := range runs {
		c.Version = r.Version
		if r.Kind == full {
			c.Runs, c.Excess = nil, false
		}
		if n := len(c.Runs); n > 0 && r.Kind == step && c.Runs[n-1].series() == r.series() &&
			c.Runs[n-1].end() == r.Attempt.count {
			last := &c.Runs[n-1]
			last.Files, last.Records = last.Files+r.Files, last.Records+r.Records
			last.Version, last.Measure = r.Version, addMeasures(last.Measure, r.Measure)
		} else {
			c.Runs = append(c.Runs, r)
		}
	}
	return c
}

func (c chain) steps() (n int) {
	for _, r := range c.Runs {
		if r.Kind == step {
			n += r.Files
		}
	}
	return n
}

// onTop returns the size of the files on top of the full one.
func (c chain) onTop() (bytes int64) {
	for _, r := range c.Runs[1:] {
		bytes += r.Stored
	}
	return bytes
}

// isEnded reports whether the chain takes no more steps.
func (c chain) isEnded() bool { return len(c.Runs) >= maxRuns || c.steps() >= maxFiles }

// isDue reports whether the chain should be merged.
func (c chain) isDue(maxSteps int) bool {
	return c.Excess || c.steps() >= maxSteps || len(c.Runs) > maxRuns/10 ||
		c.onTop() > max(c.Runs[0].Stored, minMerge)
}

// keptByMerge returns the runs on which a merge builds: up to the last file that is larger than all
// above it. So a chain has few merged files, and a change is saved only a few times. If it returns
// none, the merge is a full file.
func (c chain) keptByMerge() []run {
	if c.Excess || c.onTop() > c.Runs[0].Stored {
		return nil
	}
	above := int64(0)
	for i, r := range slices.Backward(c.Runs) {
		if r.Kind != step && r.Stored > above {
			return c.Runs[: i+1 : i+1]
		}
		above += r.Stored
	}
	return nil
}

// runsOf returns the runs of all chains, by their series.
func runsOf(chains []chain) runSet {
	set := runSet{}
	set.add(chains)
	return set
}

type runSet map[file][]run

func (s runSet) add(chains []chain) {
	for _, c := range chains {
		for _, r := range c.Runs {
			if !s.holds(r) {
				s[r.series()] = append(s[r.series()], r)
			}
		}
	}
}

// holds reports whether one run of the set has all files of r.
func (s runSet) holds(r run) bool {
	return slices.ContainsFunc(s[r.series()], func(in run) bool {
		return in.Attempt.count <= r.Attempt.count && r.end() <= in.end()
	})
}
