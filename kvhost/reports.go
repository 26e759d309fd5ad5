package kvhost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/kvbalance"
	"github.com/hessonite/kv/internal/node/health"
	"github.com/hessonite/kv/transport"
)

// protoReport answers each frame with the host's report.
const protoReport transport.Protocol = "report"

const (
	askTimeout     = 2 * time.Second
	redialEvery    = 2500 * time.Millisecond
	reportIdle     = time.Minute // then a stream or an answer that nobody uses is dropped
	maxReportBytes = 1 << 20
	maxShardBytes  = 1 << 48 // so that the planner's sums cannot overflow
)

// report is what a host tells the others, as JSON.
type report struct {
	kvbalance.Report
	Copying map[cluster.NodeID]float64 // how far its running syncs are, in percent
	// Peers are the IDs in its Options.Peers.
	Peers      string `json:",omitempty"`
	SetsCopies bool   `json:",omitempty"` // Options.Copies is not the default
	Changing   bool   `json:",omitempty"` // it has not seen the cluster follow its Peers yet
	Unlisted   bool   `json:",omitempty"` // see settings.unlisted
	// Links has the hosts to which its links are good, and Silent those that it does not reach.
	Links  map[string]health.Good `json:",omitempty"`
	Silent []string               `json:",omitempty"`
	// Commit is how long the slowest of its nodes has lately taken for a commit.
	Commit time.Duration `json:",omitempty"`
	// MaxLevel is the feature level that it knows.
	MaxLevel uint32 `json:",omitempty"`

	took time.Duration // the exchange, without a dial
}

func decodeReport(b []byte) (r report, err error) {
	if len(b) > maxReportBytes {
		return r, fmt.Errorf("a report of %d bytes", len(b))
	}
	if err := json.Unmarshal(b, &r); err != nil {
		return report{}, fmt.Errorf("a malformed report: %w", err)
	}
	if slices.Min(r.Sizes[:]) < 0 || slices.Max(r.Sizes[:]) > maxShardBytes {
		return report{}, errors.New("a report with impossible sizes")
	}
	return r, nil
}

func (h *Host) measure() report {
	nodes, space := h.Nodes(), int64(math.MaxInt64)
	if limit := h.cfg.Node.MaxMemory; limit > 0 {
		space = limit
	}
	copying := map[cluster.NodeID]float64{}
	var commit, stall time.Duration
	for _, n := range nodes {
		took, waits := hook.NodeOf(n).DiskPace()
		commit, stall = max(commit, took), max(stall, waits)
		s := n.Status()
		if s.DiskFree > 0 { // otherwise it is not known, or Measure finds the disk full
			space = min(space, s.DiskFree)
		}
		if s.Sync.Running {
			copying[cluster.NodeID(s.ID)] = s.Sync.Percent
		}
	}
	r := report{Report: kvbalance.Measure(nodes, space), Copying: copying,
		Peers: h.cfg.peerIDs(), SetsCopies: h.cfg.Copies != 0, Unlisted: h.cfg.unlisted,
		Changing: h.changing(), MaxLevel: cluster.MaxLevel, Commit: commit}
	r.Links, r.Silent = h.describeLinks()
	r.Limit, r.Stall = h.cfg.Node.MaxMemory, stall
	return r
}

func (h *Host) serveReports(s transport.Stream) {
	for h.serveReport(s) == nil {
	}
}

func (h *Host) serveReport(s transport.Stream) error {
	ctx, cancel := context.WithTimeout(h.life, reportIdle)
	defer cancel()
	f, err := s.Recv(ctx)
	f.Release()
	if err = errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	b, err := json.Marshal(h.measure())
	if err != nil {
		return err
	}
	return s.Send(ctx, transport.Frame{Body: b})
}

// contact is what this host knows of another from asking it.
type contact struct {
	report           // the last one
	asked  time.Time // when the last call ended
	silent time.Time // since when all calls have failed; zero if the last one did not
	dialed time.Time
	idle   transport.Stream // kept for the next call, which saves a handshake
}

func (c contact) answers() bool { return !c.asked.IsZero() && c.silent.IsZero() }

func (h *Host) contact(id string) contact {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.contacts[id]
}

// gone reports whether a host has been silent for Options.GoneAfter.
func (h *Host) gone(id string) bool {
	c := h.contact(id)
	return !c.silent.IsZero() && c.asked.Sub(c.silent) >= h.cfg.GoneAfter
}

// hung reports whether the disk of a host has hung for Options.GoneAfter.
func (h *Host) hung(id string) bool { return h.contact(id).Stall >= h.cfg.GoneAfter }

// Ask implements kvbalance.Local.
func (l local) Ask(ctx context.Context, id string) (kvbalance.Report, error) {
	return l.ask(ctx, id, l.addrOf(id))
}

// addrOf returns the address of a host, or "" if it is not known.
func (h *Host) addrOf(id string) string {
	if n, known := h.coord.View().Nodes[cluster.NodeID(id)]; known {
		return n.Addr
	}
	if i := indexOf(h.cfg.peers, id); i >= 0 {
		return h.cfg.peers[i].Addr
	}
	return ""
}

// ask gets a fresh report, and notes the outcome.
func (h *Host) ask(ctx context.Context, id, addr string) (kvbalance.Report, error) {
	delay := cluster.DelaysOf(h.transport).With(cluster.NodeID(id))
	ctx, cancel := context.WithTimeout(ctx, sched.Stretch(askTimeout, delay))
	defer cancel()
	began := time.Now()
	r, err := h.fetch(ctx, id, addr)
	h.notePath(id, began, r, err)
	// A host that is too old counts as silent, so it gets no copy and no vote, and is replaced.
	if level := max(h.coord.View().Level, feature.Floor); err == nil && r.MaxLevel < level {
		r, err = report{}, fmt.Errorf("%w: host %q runs a release that does not know level %d",
			cluster.ErrFeatureLevel, id, level)
	}
	r.Leaving = r.Unlisted && r.Peers == h.cfg.peerIDs() && h.change.state().agreed
	h.mu.Lock()
	defer h.mu.Unlock()
	c := h.contacts[id]
	c.asked = time.Now()
	if err == nil {
		c.report, c.silent = r, time.Time{}
	} else if c.silent.IsZero() {
		c.silent = c.asked
	}
	h.contacts[id] = c
	return r.Report, err
}

func (h *Host) fetch(ctx context.Context, id, addr string) (report, error) {
	switch {
	case h.life.Err() != nil:
		return report{}, kv.ErrClosed
	case id == h.cfg.ID:
		return h.measure(), nil
	case addr == "":
		return report{}, fmt.Errorf("%w: host %q has no address", transport.ErrUnreachable, id)
	}
	if s := h.swapIdle(id, nil); s != nil && h.triesPort(id) {
		_ = s.Close()
	} else if s != nil {
		if r, err := h.exchange(ctx, id, s); err == nil { // otherwise the host may have restarted
			return r, nil
		}
	}
	s, err := h.transport.Dial(ctx, transport.Peer{ID: cluster.NodeID(id), Addr: addr}, protoReport)
	if err != nil {
		return report{}, err
	}
	h.mu.Lock()
	c := h.contacts[id]
	c.dialed = time.Now()
	h.contacts[id] = c
	h.mu.Unlock()
	return h.exchange(ctx, id, s)
}

// triesPort reports whether it is time to dial a host anew. If the port of a primary takes no new
// connections, nothing else would show that while the old ones stand.
func (h *Host) triesPort(id string) bool {
	for _, g := range h.coord.View().Groups {
		if g.Primary.Node.Host() == id {
			return time.Since(h.contact(id).dialed) >= redialEvery
		}
	}
	return false
}

// exchange asks for one report. It keeps the stream for the next, or closes it.
func (h *Host) exchange(ctx context.Context, id string, s transport.Stream) (report, error) {
	var f transport.Frame
	began := time.Now()
	err := s.Send(ctx, f)
	if err == nil {
		f, err = s.Recv(ctx)
	}
	if err != nil {
		_ = s.Close()
		return report{}, err
	}
	defer f.Release()
	took := time.Since(began)
	if other := h.swapIdle(id, s); other != nil {
		_ = other.Close()
	}
	r, err := decodeReport(f.Body)
	r.took = took
	return r, err
}

func (h *Host) swapIdle(id string, s transport.Stream) (old transport.Stream) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := h.contacts[id]
	old, c.idle = c.idle, s
	h.contacts[id] = c
	return old
}

// dropContacts forgets the hosts that were not asked for that long, and closes their streams.
func (h *Host) dropContacts(idle time.Duration) {
	var old []contact
	h.mu.Lock()
	for id, c := range h.contacts {
		if time.Since(c.asked) >= idle {
			old = append(old, c)
			delete(h.contacts, id)
		}
	}
	h.mu.Unlock()
	for _, c := range old {
		if c.idle != nil {
			_ = c.idle.Close()
		}
	}
}
