package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/examples/redisserver/internal/peers"
	"github.com/hessonite/kv/transport"
)

// A migration makes its target a replica, and then splits it off. Three messages pass on a stream
// of importProtocol: the source names the job, the target says that it is in sync, and the source
// tells the outcome. It tells that early if it gives up.
const importProtocol transport.Protocol = "redisserver/import/1"

type importMessage struct {
	Name  string          `json:"name,omitempty"`
	Slots cluster.SlotSet `json:"slots"`
	Error string          `json:"error,omitempty"`
}

func parseImport(b []byte) (m importMessage, err error) {
	if len(b) > peers.MaxMessage {
		return m, fmt.Errorf("%w: %d bytes", peers.ErrMalformed, len(b))
	}
	err = json.Unmarshal(b, &m)
	return m, err
}

func recvImport(ctx context.Context, st transport.Stream) (importMessage, error) {
	f, err := st.Recv(ctx)
	if err != nil {
		return importMessage{}, err
	}
	defer f.Release()
	return parseImport(f.Body)
}

func (s *server) sendImport(st transport.Stream, m importMessage) error {
	ctx, cancel := context.WithTimeout(s.ctx, peers.AskTimeout)
	defer cancel()
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return st.Send(ctx, transport.Frame{Body: b})
}

func outcomeOf(err error) (m importMessage) {
	if err != nil {
		m.Error = err.Error()
	}
	return m
}

// export carries out a job on its source.
func (s *server) export(ctx context.Context, m *migration) {
	var err error
	select {
	case s.moves.turn <- struct{}{}:
		err = s.migrate(ctx, m)
		<-s.moves.turn
	case <-ctx.Done():
		err = ctx.Err()
	}
	switch {
	case err == nil:
		s.moves.set(m, "success", "")
	case ctx.Err() != nil && !errors.Is(err, kv.ErrUnconfirmed):
		s.moves.set(m, "cancelled", "")
	default:
		s.moves.set(m, "failed", err.Error())
	}
}

func (s *server) migrate(ctx context.Context, m *migration) error {
	dial, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	peer := transport.Peer{ID: m.target, Addr: s.node.View().Nodes[m.target].Addr}
	st, err := s.transport.Dial(dial, peer, importProtocol)
	if err != nil {
		return err
	}
	defer st.Close()
	s.moves.set(m, "replicating", "")
	if err := s.sendImport(st, importMessage{Name: m.name, Slots: m.slots}); err != nil {
		return err
	}
	answer, err := recvImport(ctx, st) // the target gives up after -sync-patience
	if answer.Error != "" {
		err = fmt.Errorf("%s: %s", m.target, answer.Error)
	}
	if err == nil {
		err = s.splitOff(ctx, m)
	}
	// A target that is told of a failure drops its copy, so it is told only what is certain.
	if !errors.Is(err, kv.ErrUnconfirmed) && s.sendImport(st, outcomeOf(err)) == nil {
		wait, cancel := context.WithTimeout(s.ctx, orderTimeout)
		defer cancel()
		for end := error(nil); end == nil; { // until the target has cleaned up
			_, end = recvImport(wait, st)
		}
	}
	return err
}

// splitOff cannot be cancelled once it has begun: it is short, and its outcome would be unknown.
func (s *server) splitOff(ctx context.Context, m *migration) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s.moves.set(m, "splitting", "")
	ctx, cancel := context.WithTimeout(s.ctx, orderTimeout)
	defer cancel()
	_, err := s.node.Split(ctx, m.slots, []string{string(m.target)})
	return err
}

// serveImport carries out a job on its target.
func (s *server) serveImport(st transport.Stream) {
	defer st.Close()
	ctx, cancel := context.WithTimeout(s.ctx, peers.AskTimeout)
	defer cancel()
	job, err := recvImport(ctx, st)
	if err != nil {
		return
	}
	m := &migration{name: job.Name, slots: job.Slots, state: "replicating",
		source: st.Peer().ID, target: cluster.NodeID(s.cfg.id)}
	if s.moves.add(cluster.SlotSet{}, m) != "" {
		_ = s.sendImport(st, importMessage{Error: "it has another migration under way"})
		_, _ = recvImport(ctx, st)
	} else if err := s.takeIn(st, m); err != nil {
		s.moves.set(m, "failed", err.Error())
	} else {
		s.moves.set(m, "success", "")
	}
}

func (s *server) takeIn(st transport.Stream, m *migration) error {
	ctx, cancel := context.WithCancel(s.ctx)
	joined := make(chan bool)
	go func() {
		anew, err := s.followSource(ctx, m)
		_ = s.sendImport(st, outcomeOf(err)) // otherwise the stream ends
		joined <- anew
	}()
	outcome, err := recvImport(s.ctx, st)
	cancel()
	switch anew := <-joined; {
	case err != nil:
		return fmt.Errorf("the source has not told the outcome; see CLUSTER SHARDS: %w", err)
	case outcome.Error == "":
		return nil
	case anew && s.node.Status().Primary == string(m.source):
		ctx, cancel := context.WithTimeout(s.ctx, orderTimeout)
		defer cancel()
		if err = s.node.Detach(ctx); err == nil { // refused if this may be the last copy
			err = s.node.Reset(ctx)
		}
	}
	return errors.Join(errors.New(outcome.Error), err)
}

// followSource makes this node a replica of the source. anew tells that it was none before.
func (s *server) followSource(ctx context.Context, m *migration) (anew bool, err error) {
	g, member := s.node.View().GroupOf(m.target)
	switch {
	case member && g.Primary.Node == m.source:
		return false, nil
	case member:
		return false, errors.New("it is in another group")
	case s.node.Status().Keys > 0:
		return false, errors.New("it has kept keys; CLUSTER RESET HARD drops them")
	}
	return true, s.node.Replicate(ctx, string(m.source))
}
