package kvhttp

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/kvhttp/internal/census"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/pages"
	"github.com/hessonite/kv/kvhttp/report"
)

// pageTimeout bounds what a page asks of other processes. The script in the browser waits longer.
const pageTimeout = 12 * time.Second

// subject is a node that the pages are about.
type subject interface {
	diagnose.Node
	examine(context.Context) diagnose.Snapshot
	survey(context.Context) (report.ClusterReport, error)
	service(context.Context) (pages.Service, error)
	siblings() []subject // the nodes of its host
}

type liveNode struct{ *kv.Node }

// examine asks the voters first. That may take a second, and the rest is to be fresh.
func (n liveNode) examine(ctx context.Context) diagnose.Snapshot {
	ctx, cancel := diagnose.WithTimeout(ctx, n.Node, pageTimeout)
	defer cancel()
	var quorum *cluster.Quorum
	if voters, ok := n.Coordinator().(cluster.QuorumReporter); ok {
		if q, err := voters.Quorum(ctx); err == nil {
			quorum = &q
		}
	}
	p := diagnose.TakeSnapshot(n)
	p.Quorum, p.MinInSync = quorum, hook.NodeOf(n.Node).MinInSync()
	return p
}

func (n liveNode) survey(ctx context.Context) (report.ClusterReport, error) {
	ctx, cancel := diagnose.WithTimeout(ctx, n.Node, pageTimeout)
	defer cancel()
	return diagnose.SurveyWithQueues(ctx, n.Node)
}

func (n liveNode) service(ctx context.Context) (pages.Service, error) {
	ctx, cancel := diagnose.WithTimeout(ctx, n.Node, pageTimeout)
	defer cancel()
	found, queues, err := diagnose.SurveyForPage(ctx, n.Node)
	if err != nil {
		return pages.Service{}, err
	}
	return pages.Service{Report: found, Figures: n.figures(found), Queues: queues}, nil
}

// figures measures only while all groups can be read, and no key index has to be built for that in
// a program that uses neither tables nor queues.
func (n liveNode) figures(r report.ClusterReport) census.Figures {
	unindexed := func(n report.ClusterNode) bool {
		return n.Role == "primary" && n.Index != kv.IndexReady.String()
	}
	inUse := format.UseOf(n.Node).Load() || rawqueue.UseOf(n.Node).Load()
	return census.Recent(n.Node, r.Slots.Dead+r.Slots.Unowned == 0 &&
		(inUse || !slices.ContainsFunc(r.Nodes, unindexed)))
}

func (n liveNode) siblings() (all []subject) {
	if nodes, ok := hook.HostOf(n.Node).Nodes.(func() []*kv.Node); ok {
		for _, other := range nodes() {
			all = append(all, liveNode{other})
		}
	}
	return all
}

// watched is a node with the transitions that were observed.
type watched struct {
	subject
	history *diagnose.History
	stop    func()
}

func watchNode(n subject) watched {
	h := &diagnose.History{Since: time.Now().UTC()}
	return watched{n, h, n.Observe(h.Add)}
}

// siblings keeps the histories of the other nodes of a host. These nodes come and go, so each
// history begins when the node's page is first asked for.
type siblings struct {
	mu    sync.Mutex
	known map[subject]watched
}

// find returns the node of own's host that has an ID. "" means own.
func (s *siblings) find(own watched, id string) (watched, bool) {
	running := own.siblings()
	s.mu.Lock()
	maps.DeleteFunc(s.known, func(n subject, _ watched) bool {
		return !slices.Contains(running, n)
	})
	s.mu.Unlock()
	if id == "" || id == own.Status().ID {
		return own, true
	}
	for _, n := range running {
		if n.Status().ID == id {
			return s.watch(n), true
		}
	}
	return watched{}, false
}

func (s *siblings) watch(n subject) watched {
	fresh := watchNode(n) // not under the lock: it calls the node
	s.mu.Lock()
	w, ok := s.known[n]
	if !ok {
		w, s.known[n] = fresh, fresh
	}
	s.mu.Unlock()
	if ok {
		fresh.stop()
	}
	return w
}
