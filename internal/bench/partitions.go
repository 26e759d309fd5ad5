package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/bench/member"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// This file measures what more hosts do for a table. All hosts share one machine, so their rate
// says little. On machines of their own, the busiest host would be the limit. So the figure is the
// processor time that this host spends for each call of the whole cluster.

const (
	partitionRecords = 5000 // in each table, of 200 tenants
	partitionClients = 48   // in all
	partitionSeconds = 4    // of each kind of call in a round, at scale 1
	partitionRounds  = 3    // on one cluster, because eight hosts take long to spread
)

var layoutNames = map[bool]string{false: "plain", true: "partitioned"}

func partitionWorks() []work {
	w := work{name: "partitions", title: "a tenant's inserts and pages on three and on eight hosts"}
	for _, hosts := range []int{3, 8} {
		add := func(name string, spread bool) string {
			c := member.Config{Store: laneKV, More: hosts - member.Hosts, Spread: spread, Size: 100,
				Records: true, Tenants: true}
			name = fmt.Sprintf("%d hosts, %s", hosts, name)
			w.lanes = append(w.lanes, lane{name, func(ctx context.Context, e *env) (figures, error) {
				return tenantCalls(ctx, e, c)
			}})
			return name
		}
		one, spread := add("one group", false), add("spread", true)
		// The ratio of the times says how many times as many calls the cluster can carry.
		want := func(call string, limit float64) {
			w.targets = append(w.targets, target{limit: limit, onlyTells: hosts == member.Hosts,
				text: fmt.Sprintf("%ss on %d hosts, partitioned beside one group", call, hosts),
				of:   ref{w.name, one, "plain " + call + " µs"},
				per:  ref{w.name, spread, "partitioned " + call + " µs"}})
		}
		want("insert", 1.5)
		want("page", 2)
	}
	return []work{w}
}

// crowd sets the options of a host that shares its cores with many others. Such hosts look starved
// or sick to each other, and the planner spreads nothing while one does.
func crowd(o *kvhost.Options, c member.Config) error {
	if c.Host < member.Hosts {
		o.Advertise = c.Addrs[c.Host]
	}
	tcp, err := transport.ListenTCP(o.Advertise, transport.TCPOptions{
		NodeID: cluster.NodeID(o.ID), ClusterID: o.Cluster, Advertise: o.Advertise})
	o.Transport = struct{ transport.Transport }{tcp} // this hides its scheduling delays
	o.Lease, o.Heartbeat, o.KeepSlowReplicas = 5*time.Second, 2*time.Second, true
	o.SplitFloor = 1 << 10 // the schemas of the empty tables are enough, and quick to move
	return err
}

// tenantsMember is this library as member.TenantTables.
type tenantsMember struct {
	kvMember
	tables map[bool]kvService
}

func (m tenantsMember) TenantTable(partitioned bool) member.Table { return m.tables[partitioned] }

// Leads reports whether this host leads any group.
func (m tenantsMember) Leads() bool {
	return slices.ContainsFunc(m.host.Status().Nodes,
		func(s kv.Status) bool { return s.State == replica.Primary })
}

func openTenants(ctx context.Context, m kvMember) (member.Store, error) {
	tables := map[bool]kvService{}
	for partitioned, name := range layoutNames {
		s := tenantTable(m.host.Node(), name, partitioned)
		if err := s.records.Prepare(ctx, s.node); err != nil {
			return nil, err
		}
		tables[partitioned] = s
	}
	return tenantsMember{m, tables}, nil
}

func tenantTable(n *kv.Node, name string, partitioned bool) kvService {
	type record = member.Record
	t := kvtable.New(name, func(r record) kvtable.Key { return kvtable.K(r.Tenant, r.ID) },
		kvtable.Options[record]{Partitioned: partitioned})
	t.Unique("email", func(r record) kvtable.Key { return kvtable.K(r.Tenant, r.Email) })
	return kvService{node: n, records: t, byTenant: t.Index("tenant",
		func(r record) kvtable.Key { return kvtable.K(r.Tenant, r.Score) })}
}

// tenantCalls loads a cluster, and lets all its hosts list pages and insert records.
func tenantCalls(ctx context.Context, e *env, c member.Config) (_ figures, err error) {
	s, err := newScratch()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	c.Entries = (e.n(partitionRecords) + 99) / 100 * 100 // whole tenants
	if e.scale < 0.01 {
		c.More = min(c.More, 1) // such a run only tries whether the lane works
	}
	hosts, err := s.start(ctx, c)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, hosts.stop()) }()
	clients := partitionClients / c.AllHosts()
	settle := member.Order{Do: member.Settle, Loaded: true}
	for _, o := range []member.Order{settle, {Do: member.Load, Clients: clients},
		{Do: member.Load, Clients: clients, Partitioned: true}, settle} {
		if _, err := askAll(hosts.members, o); err != nil {
			return nil, err
		}
	}
	return hosts.tenantRounds(member.Order{Clients: clients, Keys: c.Entries,
		Lasting: time.Duration(e.scale * partitionSeconds * float64(time.Second))})
}

// tenantRounds returns the median of the rounds for each figure, and their range for the chief one.
// Pages come first, so that all lanes read among the same number of records.
func (t *trio) tenantRounds(o member.Order) (figures, error) {
	f := figures{}
	for _, p := range t.members {
		if r, err := p.ask(member.Order{Do: member.Leads}); err != nil {
			return nil, err
		} else if r.Leads {
			f["hosts that lead"]++
		}
	}
	for _, call := range []struct {
		name string
		do   member.Kind
	}{{"page", member.ListRecords}, {"insert", member.Insert}} {
		busiest, all := map[bool][]float64{}, map[bool][]float64{}
		for turn := range 2 * partitionRounds {
			o.Do, o.Partitioned = call.do, turn%2 == 1
			most, sum, err := t.microsPerCall(o)
			if err != nil {
				return nil, err
			}
			busiest[o.Partitioned] = append(busiest[o.Partitioned], most)
			all[o.Partitioned] = append(all[o.Partitioned], sum)
		}
		for partitioned, layout := range layoutNames {
			name := layout + " " + call.name + " µs"
			times := slices.Sorted(slices.Values(busiest[partitioned]))
			f[name], f[name+", least"] = times[partitionRounds/2], times[0]
			f[name+", most"] = times[partitionRounds-1]
			f[name+", all hosts"] = slices.Sorted(slices.Values(all[partitioned]))[partitionRounds/2]
		}
	}
	return f, nil
}

// microsPerCall gives all members an order. It returns the processor time of the busiest member,
// and that of all, divided by the calls of all.
func (t *trio) microsPerCall(o member.Order) (busiest, all float64, _ error) {
	seconds := func(p *process) float64 { return cpuSecondsOf(strconv.Itoa(p.cmd.Process.Pid)) }
	var before []float64
	for _, p := range t.members {
		before = append(before, seconds(p))
	}
	r, err := askAll(t.members, o)
	if err != nil {
		return 0, 0, err
	} else if r.Errors > 0 {
		return 0, 0, fmt.Errorf("%q has failed %d times, such as: %s", o.Do, r.Errors, r.Error)
	}
	for i, p := range t.members {
		spent := (seconds(p) - before[i]) * 1e6 / float64(r.Calls)
		busiest, all = max(busiest, spent), all+spent
	}
	return busiest, all, nil
}
