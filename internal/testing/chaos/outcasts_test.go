//go:build unix

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster/consensus"
)

// Voters are the IDs of those that vote, as the leader knows them.
func (s *service) Voters(timeout time.Duration, out *[]string) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	list, err := s.h.coord.Voters(ctx)
	for _, p := range list {
		*out = append(*out, p.ID)
	}
	return err
}

// lost is a process that loses its disk, or that operators take out of the cluster while it is
// down. By mistake it is started again as what it was. It must not decide anything then, and must
// not undo its removal. Later an operator replaces it.
func (n *nemesis) lost(i int, emptied bool, down, mistaken time.Duration) func() error {
	p := n.f.procs[i]
	return func() error {
		if !n.f.spares(i) {
			return nil // it may be the only one that holds something
		}
		p.kill()
		id := p.id()
		if emptied {
			if err := p.wipe(); err != nil {
				return err
			}
		} else if err := n.f.dismiss(i, id); err != nil {
			return err
		}
		time.Sleep(down)
		if err := p.start(); err != nil {
			return err
		}
		time.Sleep(mistaken)
		if voters, err := n.f.voters(i); err != nil {
			return err
		} else if !emptied && slices.Contains(voters, id) {
			return fmt.Errorf("%s was removed from the voters, and is one again", id)
		}
		return n.f.replace(i)
	}
}

// spares reports whether all that was acknowledged survives the loss of a process's disk, and of
// one more.
func (f *fleet) spares(i int) bool {
	at := f.primary()
	if at < 0 || at == i {
		return false
	}
	s, err := f.procs[at].state()
	return err == nil && s.InSync >= 3
}

// wipe empties the disk of a process that is down.
func (p *proc) wipe() error {
	return errors.Join(os.RemoveAll(p.arg.raftDir()), os.RemoveAll(p.arg.dataDir()))
}

// replace puts a new host in the place of one: other ID, empty disk, same address.
func (f *fleet) replace(i int) error {
	p := f.procs[i]
	p.kill()
	if err := f.dismiss(i, p.id()); err != nil {
		return err
	}
	if err := p.wipe(); err != nil {
		return err
	}
	p.mu.Lock()
	p.arg.lives++
	p.arg.ID, p.arg.Voter = fmt.Sprintf("n%d.%d", i+1, p.arg.lives), true
	p.mu.Unlock()
	peers := f.peers()
	p.mu.Lock()
	p.arg.Peers = peers
	p.mu.Unlock()
	if err := p.start(); err != nil {
		return err
	}
	if err := f.insist(i, Order{Kind: "add voter", ID: p.id(), Addr: p.arg.Addr}); err != nil {
		return err
	}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if s, err := p.state(); err == nil && s.Votes {
			return nil
		}
	}
	return fmt.Errorf("%s was added to the voters, and has no vote", p.id())
}

func (f *fleet) peers() (out []consensus.Peer) {
	for _, p := range f.procs {
		out = append(out, consensus.Peer{ID: p.id(), Addr: p.arg.Addr})
	}
	return out
}

// dismiss takes a process that is down out of the cluster.
func (f *fleet) dismiss(i int, id string) error {
	if err := f.insist(i, Order{Kind: "remove voter", ID: id}); err != nil {
		return err
	}
	return f.insist(i, Order{Kind: "forget", ID: id})
}

// insist gives an order to one process after the other, but not to the i-th, until it is done.
func (f *fleet) insist(i int, o Order) error {
	o.Timeout = 5 * time.Second
	var err error
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for j, p := range f.procs {
			if j == i {
				continue
			}
			if err = p.call("Order", o, new(int), o.Timeout+time.Second); err == nil {
				return nil
			}
		}
	}
	return fmt.Errorf("the others do not carry out %+v: %w", o, err)
}

// voters asks one process after the other, but not the i-th.
func (f *fleet) voters(i int) (out []string, err error) {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for j, p := range f.procs {
			if j == i {
				continue
			}
			list := new([]string)
			if err = p.call("Voters", 5*time.Second, list, 6*time.Second); err == nil {
				return *list, nil
			}
		}
	}
	return nil, fmt.Errorf("nobody knows the voters: %w", err)
}
