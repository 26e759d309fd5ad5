package state

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/trace"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

// Snapshot is the driver's state as others see it. It is replaced as a whole.
type Snapshot struct {
	Machine replica.Machine
	Term    *insync.Term
	Seal    cluster.Seal
	Cause   error // why the machine is in this state, if something failed
	Since   time.Time
}

// LatestRoutes returns the routes of the coordinator's view. The driver may not have taken that
// view over yet. So code that would refuse a request because of Shared.Routes looks here first.
func (sh *Shared) LatestRoutes() *routing.Routes {
	r := sh.Routes.Load()
	if v := sh.cfg.Coordinator.View(); v.Version > r.Version {
		return routing.New(v)
	}
	return r
}

// Shared is what the driver publishes. Everything else in the node reads it without a lock, and may
// wait for it to change.
type Shared struct {
	Routes   atomic.Pointer[routing.Routes]
	Serving  atomic.Pointer[Ownership] // nil while the node does not serve
	Identity atomic.Pointer[cluster.MemberID]
	Barred   atomic.Pointer[[]GivenSlots] // see BarredSlots
	Held     Holds                        // slots that this node owns but does not serve
	Peak     peakDelay
	Overload admit.Record // the requests that any part of the node has turned away
	Moved    wait.Event   // the snapshot, the view or the served slots have changed

	cfg      *config.Config
	snapshot atomic.Pointer[Snapshot]
	clearing atomic.Pointer[clearing] // slots that are emptied before they are served
}

// New returns the state of a node that is being opened.
func New(cfg *config.Config) *Shared {
	sh := &Shared{cfg: cfg}
	sh.Identity.Store(&cluster.MemberID{Node: cfg.ID, Store: cfg.Store})
	sh.Routes.Store(routing.New(cfg.Coordinator.View()))
	sh.snapshot.Store(&Snapshot{Since: time.Now()})
	return sh
}

// Load returns the driver's last snapshot.
func (sh *Shared) Load() *Snapshot { return sh.snapshot.Load() }

// Store replaces the snapshot. Only the driver calls it, or a Close that has given the driver up.
func (sh *Shared) Store(s *Snapshot) { sh.snapshot.Store(s) }

// Ownership is what this node has to know to serve a key at once: its term and its slots. It is
// replaced as a whole (Shared.Serving), and is nil while the node does not serve.
type Ownership struct {
	Term     *insync.Term
	Set      cluster.SlotSet
	Slots    *routing.SlotMap // Set, for quick tests
	Writable *routing.SlotMap // Slots, without those whose writes a split holds
	Write    bool             // false while a hand-over holds all writes
}

// Explain returns what keeps the coordinator from deciding or a group from serving, or nil if that
// is not known.
func (sh *Shared) Explain() error {
	if e, ok := sh.cfg.Coordinator.(cluster.Explainer); ok {
		if err := e.Explain(); err != nil {
			return err
		}
	}
	return stopped(sh.cfg.Coordinator.View())
}

// Explained adds that explanation to an error that does not contain it yet.
func (sh *Shared) Explained(err error) error {
	if why := sh.Explain(); err != nil && why != nil &&
		!strings.Contains(err.Error(), why.Error()) {
		return fmt.Errorf("%w: %w", err, why)
	}
	return err
}

// Refusal returns an error while the host takes no request, because it doubts its cluster. A
// primary need not ask: it has lost its lease by then, or is about to.
func (sh *Shared) Refusal() error {
	if sh.cfg.Refusal == nil {
		return nil
	}
	if err := sh.cfg.Refusal(); err != nil {
		return fmt.Errorf("%w: %w", kverr.ErrNoOwner, err)
	}
	return nil
}

// Announced reports whether the view lists this process. Then it shows at least what there was when
// the node was opened.
func (sh *Shared) Announced() bool { return sh.AnnouncedIn(sh.cfg.Coordinator.View()) }

// AnnouncedIn is Announced for a given view.
func (sh *Shared) AnnouncedIn(v cluster.View) bool {
	me := sh.Member()
	known := v.Nodes[me.Node]
	return known.Incarnation == sh.cfg.Incarnation && known.Store == me.Store
}

// Member returns this node's ID and that of its store.
func (sh *Shared) Member() cluster.MemberID { return *sh.Identity.Load() }

// HasSuccessor reports whether another member can take over the group that this node has led, or
// has done so already. A request may find the node as primary just before the view replaces it.
func (sh *Shared) HasSuccessor() bool {
	g, ok := sh.cfg.Coordinator.View().GroupOf(sh.cfg.ID)
	return ok && !g.Primary.IsZero() && (g.Primary.Node != sh.cfg.ID || len(g.InSync()) > 1)
}

// BarredSlots returns the slots of this node's group that its store has given away.
func (sh *Shared) BarredSlots() []GivenSlots {
	if list := sh.Barred.Load(); list != nil {
		return *list
	}
	return nil
}

// GivenSlots names the group that has the data of some slots.
type GivenSlots struct {
	Slots cluster.SlotSet
	To    cluster.GroupID
}

// stopped returns why a group of the view waits for an operator, or nil.
func stopped(v cluster.View) error {
	for _, id := range v.GroupIDs() {
		if err := cmp.Or(v.Groups[id].Dispute(), v.Groups[id].Copied()); err != nil {
			return err
		}
	}
	return nil
}

// WaitServing waits until this node publishes a new ownership in the place of s. The term may know
// of the change earlier, but only what is published counts.
func (sh *Shared) WaitServing(ctx context.Context, s *Ownership) error {
	moved := sh.Moved.Wait()
	if sh.Serving.Load() != s {
		return nil
	}
	defer trace.Begin(ctx, trace.Primary).End()
	select {
	case <-moved:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
