package rig

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// Outcome is what a client knows of a write.
type Outcome uint8

const (
	Done Outcome = iota
	Conflict
	Unknown // it may have happened, or may yet
	Failed  // it has not happened
)

// Op is a kind of call on a register.
type Op uint8

const (
	Get Op = iota
	Set
	Delete
	Compare // sets New if the register holds Old
)

// Input is a call on a register, as porcupine sees it. The empty string stands for a key that holds
// nothing. No two writes write the same.
type Input struct {
	Op       Op
	Old, New string
}

// Output is the answer to an Input.
type Output struct {
	Outcome Outcome
	Value   string
}

func (i Input) Wrote() string     { return i.New }
func (i Input) Wanted() string    { return i.Old }
func (o Output) Result() Outcome  { return o.Outcome }
func (o Output) Observed() string { return o.Value }

// Called is the input of an operation: what it would write, and what it wants to find.
type Called interface {
	Wrote() string
	Wanted() string
}

// Returned is the output of an operation.
type Returned interface {
	Result() Outcome
	Observed() string
}

// History is what clients saw of registers. Its clock only counts, because in virtual time much
// happens in one moment. The zero value is empty. Call and Add are safe for concurrent use.
type History struct {
	clock atomic.Int64

	mu        sync.Mutex
	registers map[string]*operations
}

// operations are those on one register, and its model.
type operations struct {
	model *porcupine.Model
	all   []porcupine.Operation
}

// Call is the moment at which an operation begins.
func (h *History) Call() int64 { return h.clock.Add(1) }

// Add records an operation that has returned. One that has failed did not happen: whoever sees its
// value sees what nobody wrote.
func (h *History) Add(
	register string, model *porcupine.Model, in Called, out Returned, call int64,
) {
	back := h.clock.Add(1)
	switch out.Result() {
	case Failed:
		return
	case Unknown:
		back = math.MaxInt64
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.registers == nil {
		h.registers = map[string]*operations{}
	}
	o := h.registers[register]
	if o == nil {
		o = &operations{model: model}
		h.registers[register] = o
	}
	o.all = append(o.all, porcupine.Operation{Input: in, Output: out, Call: call, Return: back})
}

// Outcomes counts the calls that were recorded. It must not run beside Add.
func (h *History) Outcomes() map[Outcome]int {
	counts := map[Outcome]int{}
	for _, o := range h.registers {
		for _, op := range o.all {
			counts[op.Output.(Returned).Result()]++
		}
	}
	return counts
}

// Register is the sequential model of one key.
var Register = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, in, out any) (bool, any) {
		s := state.(string)
		i := in.(Input)
		o := out.(Output)
		switch i.Op {
		case Get:
			return o.Value == s, s
		case Set:
			return true, i.New
		case Delete:
			return true, ""
		}
		switch holds := s == i.Old; {
		case o.Outcome == Unknown && !holds, o.Outcome == Conflict && !holds:
			return true, s
		case o.Outcome == Conflict || !holds:
			return false, s
		}
		return true, i.New
	},
	DescribeOperation: func(in, out any) string { return fmt.Sprintf("%+v -> %+v", in, out) },
}

// Check asks porcupine whether each register was linearizable, and returns those of which it could
// not tell. It runs outside the bubble: its time-out is of real time.
func (h *History) Check(t testing.TB) (undecided int) {
	for _, name := range slices.Sorted(maps.Keys(h.registers)) {
		o := h.registers[name]
		switch o.linearizable() {
		case porcupine.Illegal:
			t.Errorf("%s is not linearizable", name)
			o.print(t)
		case porcupine.Unknown:
			t.Logf("%s: no answer in %v for %d operations", name, checkLimit, len(o.all))
			o.print(t)
			undecided++
		}
	}
	return undecided
}

const checkLimit = time.Minute

func (o *operations) print(t testing.TB) {
	ops := slices.Clone(o.all)
	slices.SortFunc(ops, func(a, b porcupine.Operation) int { return int(a.Call - b.Call) })
	for _, op := range ops {
		t.Logf("%d-%d %s", op.Call, op.Return, o.model.DescribeOperation(op.Input, op.Output))
	}
}

// linearizable checks first without the writes of unknown outcome that nobody saw: if what is left
// is linearizable, so is the whole, since they may happen at the end. To try them at every place
// takes very long. Where they were felt all the same, as what a condition did not expect, one is
// mostly enough.
func (o *operations) linearizable() porcupine.CheckResult {
	check := func(ops []porcupine.Operation) porcupine.CheckResult {
		return porcupine.CheckOperationsTimeout(*o.model, ops, checkLimit)
	}
	known, unseen := o.split()
	if check(known) == porcupine.Ok {
		return porcupine.Ok
	}
	for i := range unseen {
		if check(append(known[:len(known):len(known)], unseen[i])) == porcupine.Ok {
			return porcupine.Ok
		}
	}
	return check(o.all)
}

// split sets the writes of unknown outcome apart that nobody saw. Who sees nothing may have seen
// any deletion.
func (o *operations) split() (known, unseen []porcupine.Operation) {
	seen := map[string]bool{}
	for _, op := range o.all {
		seen[op.Input.(Called).Wanted()] = true
		seen[op.Output.(Returned).Observed()] = true
	}
	for _, op := range o.all {
		if op.Output.(Returned).Result() != Unknown || seen[op.Input.(Called).Wrote()] {
			known = append(known, op)
		} else {
			unseen = append(unseen, op)
		}
	}
	return known, unseen
}
