//go:build heavy

package txnsim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// A list is numbers with spaces between them, and "" while its key holds nothing. Each number is
// written once. A write appends it to the list that it has read, or is blind and begins a new list,
// as "!17". The blind writes of a key follow each other, so their numbers tell their order.

// parentOf returns the list to which the last number was appended. A blind write has none.
func parentOf(list string) (parent string, ok bool) {
	if i := strings.LastIndexByte(list, ' '); i >= 0 {
		return list[:i], true
	}
	return "", !strings.HasPrefix(list, "!")
}

// headOf returns the number of the blind write that has begun a list, or 0.
func headOf(list string) int {
	first, _, _ := strings.Cut(list, " ")
	if digits, blind := strings.CutPrefix(first, "!"); blind {
		n, _ := strconv.Atoi(digits)
		return n
	}
	return 0
}

// follows reports whether a list is another one, or a later one of the same key.
func follows(list, earlier string) bool {
	return headOf(list) > headOf(earlier) || strings.HasPrefix(list+" ", earlier+" ")
}

type outcome uint8

const (
	done outcome = iota
	refused
	unknown
	// tentative is for the reads of a run that may have seen writes which a failover has dropped.
	tentative
)

// access is a key with one of its lists.
type access struct{ key, list string }

// op is what has to happen at one moment between begin and end. If its outcome is unknown, it may
// happen later. Its reads count only if it has happened.
type op struct {
	what          string
	begin, end    int
	outcome       outcome
	reads, writes []access
}

func (o *op) String() string {
	return fmt.Sprintf("%s [%d, %d] %s, read %q, wrote %q", o.what, o.begin, o.end,
		[]string{"done", "refused", "unknown", "tentative"}[o.outcome], o.reads, o.writes)
}

// history collects the ops of a seed.
type history struct {
	ticks atomic.Int64
	mu    sync.Mutex
	ops   []*op
}

// tick returns a new moment. Virtual time would not do: much happens while it stands still.
func (h *history) tick() int { return int(h.ticks.Add(1)) }

func (h *history) add(o op) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, &o)
}

// check returns an error unless ops are strictly serializable.
func check(all []*op) error {
	ops, err := happened(all)
	if err != nil {
		return err
	}
	if err := checkTentative(all); err != nil {
		return err
	}
	next, err := successors(ops)
	if err != nil {
		return err
	}
	if cycle := dependencies(ops, next).cycle(); cycle != "" {
		return fmt.Errorf("a cycle:%s", cycle)
	}
	return nil
}

// checkTentative returns an error unless each tentative op has seen a prefix of some log. With a
// write, that has the other writes of the same op, and all that this op has read.
func checkTentative(all []*op) error {
	writer := writersOf(all)
	for _, o := range all {
		if o.outcome != tentative {
			continue
		}
		for prefix, i := []*op{o}, 0; i < len(prefix); i++ {
			for _, a := range prefix[i].reads {
				if w := writer[a]; w == nil && a.list != "" {
					return fmt.Errorf("nobody wrote %q: %v", a, prefix[i])
				} else if w != nil && !slices.Contains(prefix, w) {
					prefix = append(prefix, w)
				}
			}
			for _, w := range prefix[i].writes {
				misses := func(a access) bool { return a.key == w.key && !follows(a.list, w.list) }
				if slices.ContainsFunc(o.reads, misses) {
					return fmt.Errorf("a run sees a part of a log:\n%v\n%v", o, prefix[i])
				}
			}
		}
	}
	return nil
}

func writersOf(all []*op) map[access]*op {
	writer := map[access]*op{}
	for _, o := range all {
		for _, a := range o.writes {
			writer[a] = o
		}
	}
	return writer
}

// happened returns the ops that are done, and the unknown ones whose writes were seen.
func happened(all []*op) (ops []*op, err error) {
	writer := writersOf(all)
	for _, o := range all {
		if o.outcome == done {
			ops = append(ops, o)
		}
	}
	for i := 0; i < len(ops); i++ {
		for _, a := range ops[i].reads {
			switch w := writer[a]; {
			case a.list == "":
			case w == nil:
				return nil, fmt.Errorf("nobody wrote %q: %v", a, ops[i])
			case w.outcome == refused:
				return nil, fmt.Errorf("a refused write was seen:\n%v\n%v", w, ops[i])
			case w.outcome == unknown && !slices.Contains(ops, w):
				ops = append(ops, w)
			}
		}
	}
	return ops, nil
}

// successors returns the write that has replaced each list.
func successors(ops []*op) (map[access]access, error) {
	next := map[access]access{}
	var blind []access
	for _, o := range ops {
		for _, a := range o.writes {
			list, ok := parentOf(a.list)
			parent := access{a.key, list}
			if !ok {
				blind = append(blind, a)
			} else if other, taken := next[parent]; taken {
				return nil, fmt.Errorf("a lost update: %q, and also %v", other, o)
			} else {
				next[parent] = a
			}
		}
	}
	slices.SortFunc(blind, func(a, b access) int { return headOf(a.list) - headOf(b.list) })
	for _, a := range blind {
		last := access{key: a.key}
		for next[last].key != "" {
			last = next[last]
		}
		next[last] = a
	}
	return next, nil
}
