package testcluster

import (
	"errors"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/replica"
)

// ErrPlanned is the error of a fault that a test has planned.
var ErrPlanned = errors.New("planned fault")

// Hooks returns what a test can change within a node that is about to be opened.
func Hooks(o *kv.Options) *hook.Settings { return private.Of(o) }

// SetStep sets a function that is called at the steps of a replica's attempt to sync. It can act,
// or let the step fail.
func SetStep(o *kv.Options, f func(step string) error) { Hooks(o).Node.Step = f }

// SetWall gives a node a wall clock of its own.
func SetWall(o *kv.Options, f func() time.Time) { Hooks(o).Node.Wall = f }

// SetCommit sets a function that is called before each transaction of a node on disk. It can act,
// or let the transaction fail.
func SetCommit(o *kv.Options, f func() error) { Hooks(o).Disk.Commit = f }

// SetFree sets a function that replaces the number of free bytes on a node's disk.
func SetFree(o *kv.Options, f func() (int64, error)) { Hooks(o).Disk.Free = f }

// SetClock gives a node a clock of its own, for leases and for the age of its answers.
func SetClock(o *kv.Options, c clock.Clock) { Hooks(o).Clock = c }

// Gate stops the code that reaches a step until the test opens the gate.
type Gate struct {
	Reached chan struct{} // closed when the code is there
	Open    chan struct{} // the test closes it
	once    sync.Once
}

// NewGate returns a closed gate.
func NewGate() *Gate { return &Gate{Reached: make(chan struct{}), Open: make(chan struct{})} }

// Pass is called at the step. The first call waits until the gate is open.
func (g *Gate) Pass() {
	first := false
	g.once.Do(func() { first = true })
	if first {
		close(g.Reached)
		<-g.Open
	}
}

// Transitions records a node's transitions from state to state.
type Transitions struct {
	mu   sync.Mutex
	list []replica.Transition
}

// Observe starts to record the transitions of a node in a bubble. A node tells its observers of a
// transition only after it shows the new state, so Observe first lets that news pass.
func Observe(n *kv.Node) *Transitions {
	synctest.Wait()
	t := &Transitions{}
	n.Observe(func(tr replica.Transition) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.list = append(t.list, tr)
	})
	return t
}

// All returns the transitions so far.
func (t *Transitions) All() []replica.Transition {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.list)
}

// States returns the states that the node has passed. A state that follows itself is listed once.
func (t *Transitions) States() []replica.State {
	var out []replica.State
	for _, tr := range t.All() {
		if len(out) == 0 || out[len(out)-1] != tr.To.State {
			out = append(out, tr.To.State)
		}
	}
	return out
}
