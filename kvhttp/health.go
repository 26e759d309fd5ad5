package kvhttp

import (
	"net/http"
	"path"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/reply"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/replica"
)

// HealthReport is the body of livez and readyz. The names and meanings of its fields are part of
// this module's compatibility promise.
type HealthReport struct {
	OK       bool   `json:"ok"`        // matches the status code: true for 200, false for 503
	Reason   string `json:"reason"`    // why it is healthy, or is not; for people
	ID       string `json:"id"`        // of the node
	State    string `json:"state"`     // "Following"
	Phase    string `json:"phase"`     // "Receiving"; "" if the state has no phases
	Role     string `json:"role"`      // "none", "replica" or "primary"
	CanRead  bool   `json:"can_read"`  // answers default reads of its slots itself, right now
	CanWrite bool   `json:"can_write"` // accepts writes of its slots itself, right now
	// Error is what failed last, if something did: Status.Reason, or else the error of the sync.
	Error string `json:"error"`
}

// HealthOption changes what Health considers healthy.
type HealthOption interface{ applyHealth(*healthHandler) }

type healthOption func(*healthHandler)

func (f healthOption) applyHealth(h *healthHandler) { f(h) }

// Leading makes readyz require that the node itself serves reads and writes of its slots right now.
// It is for a load balancer that sends all requests to such a node. A node that only forwards is
// then not ready.
func Leading() HealthOption { return healthOption(func(h *healthHandler) { h.leading = true }) }

// InStep makes readyz require that the node's own data is fresh: the node is a primary that serves,
// or a replica that has caught up. It is for services that read with Stale. A node that only
// forwards, or is still catching up, is then not ready.
func InStep() HealthOption { return healthOption(func(h *healthHandler) { h.inStep = true }) }

// Require adds a condition to readyz: check must return nil. Its error becomes the reason in the
// report. check runs for each request, and must not wait.
func Require(check func() error) HealthOption {
	return healthOption(func(h *healthHandler) { h.checks = append(h.checks, check) })
}

// RequireAlive is Require for livez. check should fail only if a restart would help.
func RequireAlive(check func() error) HealthOption {
	return healthOption(func(h *healthHandler) { h.vital = append(h.vital, check) })
}

// KeepFailed makes livez answer 200 for a node whose storage failed.
//
// Without it, the supervisor restarts the process, which opens the node again. That ends most
// faults of a disk that has been repaired, or has space again. With it, the restart is left to the
// operator, and the rest of the process lives on.
func KeepFailed() HealthOption {
	return healthOption(func(h *healthHandler) { h.keepFailed = true })
}

// Health returns the handler of two probes, livez and readyz. The last part of the path tells them
// apart. They answer 200 or 503, with a HealthReport.
//
// livez is 503 for a node that only a restart or an operator can bring back: one that is closed, or
// whose storage failed (but see KeepFailed). A node that waits, syncs or has lost its primary is
// alive. A restart would only make it wait longer.
//
// readyz is 200 if the node can be expected to answer a request that is sent to it now:
//
//   - a primary that has its lease, also while it hands over: requests wait, and continue at the
//     new primary;
//   - a replica that follows or catches up, and has a primary: it forwards, and answers stale reads
//     by itself;
//   - a node without a group, if the view lists it and some group with a primary holds slots: it
//     forwards.
//
// readyz is 503 for a node that is opening, joining, fenced, failed or closed, and for one that has
// lost its primary. When a primary dies, all replicas of its group are not ready until the failover
// is done, which takes about one and a half leases. A prober should tolerate that long before it
// acts.
func Health(n *kv.Node, opts ...HealthOption) http.Handler { return newHealth(n, opts...) }

type healthHandler struct {
	node       diagnose.Node
	leading    bool
	inStep     bool
	keepFailed bool
	checks     []func() error // of readyz
	vital      []func() error // of livez
}

func newHealth(n diagnose.Node, opts ...HealthOption) *healthHandler {
	h := &healthHandler{node: n}
	for _, o := range opts {
		o.applyHealth(h)
	}
	return h
}

func (h *healthHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !readOnly(w, r) {
		return
	}
	var judge func(diagnose.Snapshot) (bool, string)
	switch path.Base(r.URL.Path) {
	case "livez":
		judge = h.live
	case "readyz":
		judge = h.ready
	default:
		http.Error(w, "only livez and readyz are served here", http.StatusNotFound)
		return
	}
	p := diagnose.TakeSnapshot(h.node)
	ok, reason := judge(p)
	code := http.StatusOK
	if !ok {
		code = http.StatusServiceUnavailable
	}
	last := p.Status.Reason
	if last == nil {
		last = p.Status.Sync.Err
	}
	if admin.IsPublic(r.Context()) { // errors name addresses and files
		last = nil
		if !ok {
			reason = "see the host's log, or `kvctl status`"
		}
	}
	reply.JSON(w, r, code, HealthReport{OK: ok, Reason: reason, ID: p.Status.ID,
		State: p.Status.State.String(), Phase: p.Status.Phase.String(),
		Role:    p.Status.Role.String(),
		CanRead: p.Status.CanRead, CanWrite: p.Status.CanWrite, Error: words.OfError(last)})
}

func (h *healthHandler) live(p diagnose.Snapshot) (bool, string) {
	for _, check := range h.vital {
		if err := check(); err != nil {
			return false, words.OfError(err)
		}
	}
	switch p.Status.State {
	case replica.Closed:
		return false, "the node is closed"
	case replica.Failed:
		return h.keepFailed, "the storage failed"
	}
	return true, "the node runs"
}

func (h *healthHandler) ready(p diagnose.Snapshot) (bool, string) {
	for _, check := range h.checks {
		if err := check(); err != nil {
			return false, words.OfError(err)
		}
	}
	if ok, why := answers(p); !ok {
		return false, why
	} else if h.leading && !(p.Status.CanRead && p.Status.CanWrite) {
		return false, "the node does not serve its slots itself"
	} else if h.inStep && !p.Status.CanRead && p.Status.State != replica.Following {
		return false, "the node's own data is not known to be fresh"
	} else {
		return true, why
	}
}

// answers reports whether the node can be expected to answer a request that is sent to it now, and
// why.
func answers(p diagnose.Snapshot) (bool, string) {
	s := p.Status
	switch s.State {
	case replica.Primary:
		if s.Slots == 0 {
			return diagnose.Forwards(p.View), "its group holds no slots: it can only forward"
		}
		if !s.CanRead || !s.CanWrite {
			return false, "the primary's lease is running out"
		}
		return true, "it serves its slots"
	case replica.Draining:
		return s.CanRead, "it hands over: writes wait, and continue at the new primary"
	case replica.Following, replica.Resyncing:
		if s.Primary == "" {
			return false, "its group has no primary"
		}
		return true, "it forwards to its primary, " + words.IsolatedName(s.Primary)
	case replica.Unassigned:
		if _, listed := p.View.Nodes[cluster.NodeID(s.ID)]; !listed && !s.Worker {
			return false, "the cluster does not know the node yet"
		}
		for _, g := range p.View.Groups {
			if string(g.Primary.Node) == s.ID {
				return false, "it is named primary, but does not lead yet"
			}
		}
		if !diagnose.Forwards(p.View) {
			return false, "no group that has a primary holds slots"
		}
		return true, "it has no group, and forwards"
	case replica.Opening:
		return false, "the node is opening"
	case replica.Joining:
		return false, "the node has no complete copy of its group's data yet"
	case replica.Stale:
		return false, "the node has lost its primary"
	case replica.Fenced:
		return false, "it is named primary, but has no lease"
	case replica.Failed:
		return false, "the storage failed"
	case replica.Closed:
		return false, "the node is closed"
	}
	return false, "unknown state"
}
