package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/examples/redisserver/internal/peers"
)

const (
	// seedTimeout is how long -join's addresses are asked by a node that knows voters from its last
	// run.
	seedTimeout = 3 * time.Second
	// voterTimeout is how long a voter that starts waits for a leader, and until it is one, before
	// it says that it is ready.
	voterTimeout = 10 * time.Second
	votersPause  = 200 * time.Millisecond // between two tries
	votersEvery  = 10 * time.Second       // to notice that others have come or moved

	// Below -dir.
	votersFile  = "voters.json" // the last known voters, and this node if it ever was one
	clusterFile = "cluster.id"  // which cluster this node has served; it follows no other
	votesDir    = "raft"        // what this node has voted
)

// firstVoters returns the voters that the coordinator asks first. A voter without state must not be
// in its own list, or it would bootstrap a second cluster. Only a server with -bootstrap is, at its
// first start, and if no seed knows of a cluster.
func (s *server) firstVoters(ctx context.Context, self consensus.Peer) ([]consensus.Peer, error) {
	saved, err := s.savedVoters()
	if err != nil {
		return nil, err
	}
	s.peers.Fresh.Store(len(saved) == 0)
	s.voted = isAmong(saved, self.ID)
	others := func(all []consensus.Peer) []consensus.Peer {
		return slices.DeleteFunc(slices.Clone(all),
			func(p consensus.Peer) bool { return p.ID == self.ID })
	}
	switch kept := s.keptVotes(); {
	case s.cfg.voter && kept && s.voted && len(saved) == 1: // as kvctl recover leaves it
		return saved, nil
	case !s.cfg.bootstrap:
	case len(saved) > 0 && kept:
		return saved, nil
	case len(saved) > 0 && len(others(saved)) == 0:
		return nil, fmt.Errorf("%s was its cluster's only voter, and %s is gone: "+
			"put it back; or remove %s to bootstrap another cluster", self.ID, votesDir, votersFile)
	case len(saved) > 0:
		return others(saved), nil
	case len(s.cfg.join) == 0:
		return []consensus.Peer{self}, nil
	default:
		voters, err := s.peers.Discover(ctx, s.cfg.join)
		if err == nil && len(voters) == 0 {
			return []consensus.Peer{self}, nil
		}
		return others(voters), err
	}
	// The others may all be starting as well: nobody waits for anybody.
	if saved = others(saved); len(saved) > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, seedTimeout)
		defer cancel()
	}
	voters, err := s.peers.Voters(ctx, s.cfg.join)
	switch voters = others(voters); {
	case err == nil && len(voters) > 0:
		for _, p := range saved { // those of -join may belong to a second cluster
			if !isAmong(voters, p.ID) {
				voters = append(voters, p)
			}
		}
		return voters, nil
	case len(saved) > 0:
		if errors.Is(err, peers.ErrClientPort) {
			s.log.Warn("going on with the voters of the last run", "error", err)
		}
		return saved, nil
	case err == nil:
		err = fmt.Errorf("join: %s is the cluster's only voter: "+
			"start it with -bootstrap, and with the -dir that it had", self.ID)
	}
	return nil, err
}

func isAmong(voters []consensus.Peer, id string) bool {
	return slices.ContainsFunc(voters, func(p consensus.Peer) bool { return p.ID == id })
}

// keptVotes reports whether what this node has voted is there.
func (s *server) keptVotes() bool {
	_, err := os.Stat(filepath.Join(s.cfg.dir, votesDir))
	return s.cfg.dir != "" && err == nil
}

// savedVoters are those of this node's last run.
func (s *server) savedVoters() (voters []consensus.Peer, err error) {
	if s.cfg.dir == "" {
		return nil, nil
	}
	b, err := os.ReadFile(filepath.Join(s.cfg.dir, votersFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		voters, err = parseVoters(b)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; it may be removed if -join names a server that is up",
			votersFile, err)
	}
	return voters, nil
}

// served is the cluster that this node has served; zero if it has served none.
func (s *server) served() (g cluster.ID, err error) {
	if s.cfg.dir == "" {
		return g, nil
	}
	b, err := os.ReadFile(filepath.Join(s.cfg.dir, clusterFile))
	if errors.Is(err, fs.ErrNotExist) {
		return g, nil
	}
	if err == nil && copy(g[:], b) != len(b) {
		err = fmt.Errorf("%s: %d bytes", clusterFile, len(b))
	}
	return g, err
}

func parseVoters(b []byte) (voters []consensus.Peer, err error) {
	if err := json.Unmarshal(b, &voters); err != nil {
		return nil, err
	}
	return voters, peers.CheckVoters(voters)
}

// saveVoters keeps the voters for the next start.
func (s *server) saveVoters(voters []consensus.Peer) error {
	if s.cfg.dir == "" {
		return nil
	}
	b, err := json.Marshal(voters)
	if err != nil {
		return err
	}
	if g := s.coordinator.Status().Generation; !g.IsZero() {
		err := replaceFile(filepath.Join(s.cfg.dir, clusterFile), func(f *os.File) error {
			_, err := f.Write(g[:])
			return err
		})
		if err != nil {
			return err
		}
	}
	return replaceFile(filepath.Join(s.cfg.dir, votersFile), func(f *os.File) error {
		_, err := f.Write(b)
		return err
	})
}

// followVoters keeps what is saved up to date, and makes this node a voter, at the address that it
// has now, if it is to be one and is not. It goes on until the server ends; settled is closed when
// all is as it should be for the first time.
func (s *server) followVoters(self consensus.Peer, settled chan<- struct{}) {
	var saved []consensus.Peer
	for first := true; s.ctx.Err() == nil; {
		voters, err := s.askVoters()
		listed := isAmong(voters, self.ID)
		switch {
		case err != nil || !s.cfg.voter || slices.Contains(voters, self):
			s.voted = s.voted || listed
		case s.voted && !listed:
			if first {
				s.log.Warn("this server was forgotten as a voter and votes no more; for another "+
					"voter start a server with another -id and an empty -dir", "id", self.ID)
			}
			voters = append(voters, self) // so that the next start knows it too
		default:
			if err = s.addVoter(self); errors.Is(err, consensus.ErrStateLost) {
				s.log.Warn("this server does not vote; start one with another -id "+
					"and an empty -dir for that", "id", self.ID, "error", err)
				s.voted, err = true, nil
			}
			voters = nil // look again
		}
		if err == nil && voters != nil && !slices.Equal(voters, saved) {
			if err = s.saveVoters(voters); err == nil {
				saved = voters
			}
		}
		pause := votersPause
		if err != nil {
			s.log.Debug("voters", "error", err)
		} else if voters != nil {
			pause = votersEvery
			if first {
				first = false
				close(settled)
			}
		}
		select {
		case <-s.ctx.Done():
		case <-time.After(pause):
		}
	}
}

func (s *server) askVoters() ([]consensus.Peer, error) {
	ctx, cancel := context.WithTimeout(s.ctx, peers.AskTimeout)
	defer cancel()
	return s.coordinator.Voters(ctx)
}

// addVoter may be repeated, also if it is not known what became of it.
func (s *server) addVoter(p consensus.Peer) error {
	ctx, cancel := context.WithTimeout(s.ctx, voterTimeout)
	defer cancel()
	return s.coordinator.AddVoter(ctx, p)
}

// dropVoter takes a forgotten node out of the voters, if it is one.
func (s *server) dropVoter(ctx context.Context, id cluster.NodeID) error {
	voters, err := s.coordinator.Voters(ctx)
	if err != nil || !isAmong(voters, string(id)) {
		return err
	}
	return s.coordinator.RemoveVoter(ctx, string(id))
}
