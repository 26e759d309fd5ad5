package node

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
)

const (
	surveyTimeout = 2 * time.Second // for one node
	surveyWidth   = 256             // nodes that are asked at a time
	surveyRepeats = 2
)

// Survey asks all nodes and voters for their state. It needs no quorum. The caller must not change
// the result.
func (n *Node) Survey(ctx context.Context) (survey.Result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.tasks.Context(), cancel)()
	r, err := n.surveys.Next(ctx)
	if n.tasks.Context().Err() != nil {
		return survey.Result{}, kverr.ErrClosed
	}
	return r, err
}

// Ask is Survey for a single node, which may be this one.
func (n *Node) Ask(ctx context.Context, other cluster.NodeInfo) survey.Answer {
	if other.ID == n.cfg.ID {
		return survey.Answer{Node: n.describe()}
	}
	r := surveyRound{n: n}
	return r.ask(ctx, transport.Peer{ID: other.ID, Addr: other.Addr})
}

// surveyRound is one round of Survey. It also returns how many questions it has asked.
func (n *Node) surveyRound(ctx context.Context) (survey.Result, int) {
	r := surveyRound{n: n, Result: survey.Result{
		By: n.cfg.ID, View: n.coord.View(), Answers: map[cluster.NodeID]survey.Answer{},
	}}
	if t, ok := n.cfg.Transport.(transport.Clustered); ok {
		r.Cluster = t.ClusterID()
	}
	var voters sync.WaitGroup
	voters.Go(func() { r.Quorum = n.askVoters(ctx) })
	r.askAll(ctx, r.View.Nodes)
	voters.Wait()
	r.askAll(ctx, r.votersAsNodes())
	// Answers from before a change would contradict the view after it.
	for range surveyRepeats {
		old, latest := r.View, r.latestView(ctx)
		if latest.Version <= old.Version {
			break
		}
		r.View = latest
		maps.DeleteFunc(r.Answers, func(id cluster.NodeID, a survey.Answer) bool {
			return a.Err == nil || old.Nodes[id] != r.View.Nodes[id]
		})
		r.askAll(ctx, r.View.Nodes)
	}
	maps.DeleteFunc(r.Answers, func(id cluster.NodeID, _ survey.Answer) bool {
		return r.View.Nodes[id].ID == "" && (id != r.By || n.cfg.Worker)
	})
	r.At, r.Now = time.Now(), n.cfg.Time.Latest()
	r.Away = n.absences.Note(r.Result)
	return r.Result, r.asked
}

func (n *Node) askVoters(ctx context.Context) *cluster.Quorum {
	c, ok := n.coord.(cluster.QuorumReporter)
	if !ok {
		return nil
	}
	q, err := c.Quorum(ctx)
	if err != nil {
		q.Err = err
	}
	return &q
}

type surveyRound struct {
	n *Node
	survey.Result
	asked int
}

// askAll asks those of the nodes that it has not asked yet.
func (r *surveyRound) askAll(ctx context.Context, nodes map[cluster.NodeID]cluster.NodeInfo) {
	r.Answers[r.By] = survey.Answer{Node: r.n.describe()}
	list := slices.DeleteFunc(slices.Sorted(maps.Keys(nodes)), func(id cluster.NodeID) bool {
		_, asked := r.Answers[id]
		return asked
	})
	answers := make([]survey.Answer, len(list))
	var all errgroup.Group
	all.SetLimit(surveyWidth)
	for i, id := range list {
		all.Go(func() error {
			answers[i] = r.ask(ctx, transport.Peer{ID: id, Addr: nodes[id].Addr})
			return nil
		})
	}
	_ = all.Wait()
	for i, id := range list {
		r.Answers[id] = answers[i]
	}
	r.asked += len(list)
}

func (r *surveyRound) ask(ctx context.Context, to transport.Peer) (a survey.Answer) {
	ctx, cancel := r.n.cfg.WhileSlow(ctx, surveyTimeout)
	defer cancel()
	t := r.n.cfg.Transport
	if t == nil {
		return survey.Answer{Err: transport.ErrUnreachable}
	}
	began := time.Now()
	a.Node, a.Err = survey.Ask(ctx, t, to, protoSurvey, survey.Decode[survey.Node])
	a.Took = time.Since(began)
	if errors.Is(a.Err, transport.ErrNoHandler) {
		return survey.Answer{Err: errors.New("its process runs, but the node is not open")}
	}
	if ours := r.n.generation(); !ours.IsZero() && !a.Generation.IsZero() && a.Generation != ours {
		return survey.Answer{Err: survey.ErrForeign}
	}
	return a
}

// votersAsNodes returns where the voters' nodes would be. A process that has started without a
// quorum may have no view, and know no other.
func (r *surveyRound) votersAsNodes() map[cluster.NodeID]cluster.NodeInfo {
	nodes := map[cluster.NodeID]cluster.NodeInfo{}
	if r.Quorum == nil || r.Quorum.Leader != "" && r.View.Version > 0 {
		return nodes
	}
	for _, v := range r.Quorum.Voters {
		id := cluster.NodeID(v.ID)
		if v.Answers {
			nodes[id] = cluster.NodeInfo{ID: id, Addr: v.Addr}
		}
	}
	return nodes
}

// latestView returns the view of this node, or a later one that another node has.
func (r *surveyRound) latestView(ctx context.Context) cluster.View {
	own, best := r.n.coord.View(), r.By
	for id, a := range r.Answers {
		if a.View > r.Answers[best].View {
			best = id
		}
	}
	if r.Answers[best].View <= max(own.Version, r.View.Version) {
		return own
	}
	ctx, cancel := r.n.cfg.WhileSlow(ctx, surveyTimeout)
	defer cancel()
	addr := cmp.Or(r.View.Nodes[best].Addr, r.votersAsNodes()[best].Addr)
	from := transport.Peer{ID: best, Addr: addr}
	v, err := survey.Ask(ctx, r.n.cfg.Transport, from, protoSurveyView, cluster.DecodeView)
	if err != nil {
		return own
	}
	return v
}
