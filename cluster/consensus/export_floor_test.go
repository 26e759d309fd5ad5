//go:build heavy

package consensus

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
)

var oldGeneration = cluster.ID{1}

// WriteOldLog leaves a voter's directory as an earlier release does that has decided one command,
// and gone to a level.
func WriteOldLog(dir, id string, peers []Peer, level uint32, cmd cluster.Command) error {
	if err := Bootstrapped(dir, id, peers); err != nil {
		return err
	}
	entries := [][]byte{genesisEntry(cluster.ID{}, oldGeneration)}
	for _, c := range []cluster.Command{cmd, cluster.SetLevel{Level: level}} {
		b, err := cluster.EncodeCommand(c)
		if err != nil {
			return err
		}
		entries = append(entries, commandEntry(1, b))
	}
	s, err := raftstore.Open(filepath.Join(dir, id, raftstore.LogFile))
	if err != nil {
		return err
	}
	for i, b := range entries {
		err = errors.Join(err, s.StoreLog(&raft.Log{Index: uint64(i + 2), Term: 1, Data: b}))
	}
	return errors.Join(err, s.Set(raftstore.GenerationKey, oldGeneration[:]), s.Close())
}

// Earlier answers as a voter of an earlier release does, but takes no part in Raft.
type Earlier struct {
	Knows uint32 // 0 before v0.7: such a voter tells no level in a survey
	Level uint32
	Leads bool
}

// Serve answers on a transport until stop is called.
func (e Earlier) Serve(t transport.Transport) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	state := voterState{Generation: oldGeneration}
	if e.Knows != 0 {
		state.Knows, state.Level = e.Knows, e.Level
	}
	endSurveys := survey.Serve(t, protoSurvey, func() []byte { return survey.Encode(state) })
	endRequests := t.Handle(wire.Protocol, func(s transport.Stream) {
		for {
			f, err := s.Recv(ctx)
			if err != nil {
				return
			}
			r, _ := wire.DecodeRequest(f.Head)
			code, body := e.answer(r.Kind)
			_ = s.Send(ctx, transport.Frame{Head: wire.AnswerHead(r.ID, code), Body: body})
		}
	})
	return func() {
		cancel()
		endRequests()
		endSurveys()
	}
}

func (e Earlier) answer(k wire.Kind) (wire.Code, []byte) {
	switch {
	case k == wire.AskProbe:
		return wire.CodeOK, probeAnswer{generation: oldGeneration}.encode()
	case k == wire.AskVoters && e.Leads:
		return wire.CodeOK, encodePeers(nil)
	case k == wire.AskWatch && e.Leads:
		return wire.CodeOK, encodeSnapshot(oldGeneration, cluster.View{Version: 1, Level: e.Level})
	case k == wire.AskPropose:
		return wire.CodeOf(cluster.ErrRefused), []byte("no command should get here")
	}
	return wire.CodeNotLeader, nil
}

// ProposeUnnamed proposes a command as releases up to v0.6 do, without naming a level.
func ProposeUnnamed(ctx context.Context, t transport.Transport, to Peer, c cluster.Command) error {
	body, err := cluster.EncodeCommand(c)
	if err != nil {
		return err
	}
	s, err := t.Dial(ctx, to.transportPeer(), wire.Protocol)
	if err != nil {
		return err
	}
	defer s.Close()
	r := wire.Request{Kind: wire.AskPropose, ID: 1, Timeout: wire.DefaultTimeout}
	if err := s.Send(ctx, transport.Frame{Head: r.Head(), Body: body}); err != nil {
		return err
	}
	f, err := s.Recv(ctx)
	if err != nil {
		return err
	}
	_, code, err := wire.DecodeAnswer(f.Head)
	if err != nil || code == wire.CodeOK {
		return err
	}
	return wire.ErrorOf(code, string(f.Body))
}
