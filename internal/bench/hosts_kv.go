package main

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/bench/member"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/replica"
)

// kvMember is this library as a member.Store.
type kvMember struct {
	host   *kvhost.Host
	spread bool
	kvService
}

func openMember(ctx context.Context, c member.Config) (member.Store, error) {
	o := kvhost.Options{Cluster: "bench", ID: member.Name(c.Host), Dir: c.Dir,
		Listen: c.Listen, SidelineFar: c.SidelineFar}
	if c.Regions {
		o.Zone, o.PrimaryZone = member.Name(c.Host), member.Name(0)
	}
	for i, addr := range c.Addrs {
		o.Peers = append(o.Peers, member.Name(i)+"="+addr)
	}
	if c.Spread { // by default, so little data would not split
		o.Spread, o.SplitFloor = true, int64(c.Entries*c.Size/16)
	}
	o.Node.CacheBytes = int64(c.CacheBytes)
	o.Node.Sync = kv.SyncNever
	if c.Flush {
		o.Node.Sync = kv.SyncAlways
	}
	if c.Alone {
		return openStandalone(ctx, c, o.Node)
	}
	h, err := kvhost.Open(ctx, o)
	if err == nil {
		err = h.Ready(ctx)
	}
	if err != nil {
		return nil, err
	}
	s, err := openService(ctx, c, h.Node())
	m := kvMember{h, c.Spread, s}
	if err == nil && c.Warehouses > 0 {
		return openOrders(ctx, m, h.Node())
	} else if err == nil && c.Bookings {
		return openBookings(ctx, m, h.Node())
	} else if err == nil && c.Screens {
		return openScreens(ctx, m, h.Node())
	}
	return m, err
}

func (m kvMember) Set(ctx context.Context, key string, value []byte) error {
	return m.host.Node().Set(ctx, []byte(key), value)
}

func (m kvMember) Get(ctx context.Context, key string, local bool) error {
	how := kv.Linearizable()
	if local {
		how = kv.Stale(time.Second)
	}
	_, err := m.host.Node().Get(ctx, []byte(key), how)
	return err
}

func (m kvMember) List(ctx context.Context, prefix string, sorted bool) (found int, err error) {
	var how []kv.ScanOption
	if sorted {
		how = append(how, kv.Sorted())
	}
	for _, err := range m.host.Node().Scan(ctx, []byte(prefix), how...) {
		if err != nil {
			return 0, err
		}
		found++
	}
	return found, nil
}

func (m kvMember) Count(ctx context.Context, key string) error {
	_, err := m.host.Node().Add(ctx, []byte(key), 1)
	return err
}

// Transfer reads both balances, as the peer must. Two calls of tx.Add would be cheaper.
func (m kvMember) Transfer(ctx context.Context, from, to string) error {
	return m.host.Node().Transact(ctx, func(tx *kv.Tx) error {
		both, err := tx.GetMany([][]byte{[]byte(from), []byte(to)})
		if err != nil {
			return err
		}
		tx.Set([]byte(from), []byte(member.Plus(string(both[0].Value), -1)))
		tx.Set([]byte(to), []byte(member.Plus(string(both[1].Value), 1)))
		return nil
	})
}

func (m kvMember) Leads() bool { return m.host.Node().Status().State == replica.Primary }

// Settle does not wait for a spread while the store is empty, because nothing splits then.
func (m kvMember) Settle(ctx context.Context, loaded bool) error {
	leaders, calm := 1, time.Duration(0)
	if m.spread && loaded {
		leaders, calm = member.Hosts, 2*time.Second // another move may follow
	}
	troubled := time.Now()
	return member.Await(ctx, func() error {
		if err := m.complete(leaders); err != nil {
			troubled = time.Now()
			return err
		}
		if time.Since(troubled) < calm {
			return fmt.Errorf("the groups were not calm for %v", calm)
		}
		return nil
	})
}

// complete checks that each group has three copies in sync, and that so many hosts lead.
func (m kvMember) complete(leaders int) error {
	leads := map[string]bool{}
	for _, g := range m.host.Node().View().Groups {
		if len(g.Members) != member.Hosts || len(g.InSync()) != member.Hosts {
			return fmt.Errorf("%d of %d members are in sync", len(g.InSync()), len(g.Members))
		}
		leads[g.Primary.Node.Host()] = true
	}
	if len(leads) < leaders {
		return fmt.Errorf("only %d hosts lead", len(leads))
	}
	return nil
}
