//go:build unix

package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
)

// Order is a command of an operator who does not look first.
type Order struct {
	Kind        string // assign, release, forget, force, join, detach, reset, add voter, remove voter
	ID, Addr    string
	First, Last uint16
	Timeout     time.Duration
}

// Order carries it out, perhaps: an outcome that is not known yet is no error.
func (s *service) Order(o Order, _ *int) error {
	ctx, cancel := context.WithTimeout(context.Background(), o.Timeout)
	defer cancel()
	n, err := s.h.node, error(nil)
	slots := cluster.Slots(cluster.Slot(o.First), cluster.Slot(o.Last))
	switch o.Kind {
	case "assign":
		_, err = n.AssignSlots(ctx, slots)
	case "release":
		err = n.ReleaseSlots(ctx, slots)
	case "forget":
		if _, member := n.View().GroupOf(cluster.NodeID(o.ID)); member {
			err = n.Forget(ctx, o.ID)
		}
	case "join":
		err = n.Join(ctx, group)
	case "detach":
		err = n.Detach(ctx)
	case "reset":
		err = n.Reset(ctx)
	case "add voter":
		err = s.h.coord.AddVoter(ctx, consensus.Peer{ID: o.ID, Addr: o.Addr})
	case "remove voter":
		err = s.h.coord.RemoveVoter(ctx, o.ID)
	case "force":
		_, err = n.Failover(ctx, kv.FailoverOptions{Force: true})
	default:
		return fmt.Errorf("order %q", o.Kind)
	}
	// After an unconfirmed assignment, nobody may serve the slots. So the caller must repeat it.
	if errors.Is(err, kv.ErrUnconfirmed) && o.Kind != "assign" {
		return nil
	}
	return err
}

// mistake is a command at a bad moment to a process that may be the wrong one. What it releases it
// gives back: the group has everything that was written there.
func (n *nemesis) mistake(p *proc, j int) func() error {
	o := Order{Kind: []string{"assign", "release", "release", "forget"}[n.rnd.IntN(4)], ID: n.f.procs[j].id(), Timeout: n.between(10, 3000)}
	o.First = uint16(n.rnd.IntN(int(cluster.NumSlots) / 2))
	o.Last = o.First + uint16(n.rnd.IntN(int(cluster.NumSlots)/2))
	pause := n.between(0, 500)
	return func() error {
		if at := n.f.primary(); at >= 0 && o.Kind == "release" {
			p = n.f.procs[at]
		}
		_ = p.call("Order", o, new(int), o.Timeout+time.Second)
		if o.Kind != "release" {
			return nil
		}
		time.Sleep(pause)
		return n.f.assigned(time.Minute)
	}
}

// assigned gives the primary all slots that are free, until none is.
func (f *fleet) assigned(patience time.Duration) error {
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		at := f.primary()
		if at < 0 {
			continue
		}
		if s, err := f.procs[at].state(); err == nil && s.CanWrite && s.Free == 0 {
			return nil
		}
		_ = f.procs[at].call("Order", Order{Kind: "assign", Last: uint16(cluster.NumSlots - 1), Timeout: 5 * time.Second}, new(int), 10*time.Second)
	}
	return errors.New("slots that were released are not the group's again")
}
