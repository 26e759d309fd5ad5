package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
)

const (
	writers      = 4    // all on one healthy host, so that their latencies have one peak
	faultEntries = 100  // few, because loading them takes long between regions
	lateShare    = 0.10 // of the time passes before latencies count: 6 s of 60
	// rolesTimeout bounds the wait until the hosts have the roles that a work needs.
	rolesTimeout = 90 * time.Second
)

// trial is one store's part of a run of a faultWork: a cluster from its start to its end.
type trial struct {
	*options
	*faultWork
	store  string
	config member.Config
	span   time.Duration // of the measurement
	hosts  *trio
	links  links
	notes  []string
}

func (t *trial) run(ctx context.Context, s *scratch) (_ figures, err error) {
	t.span = cmp.Or(t.options.lasting, t.faultWork.lasting)
	ctx, cancel := context.WithTimeout(ctx, 2*t.span+10*time.Minute)
	defer cancel()
	c := t.faultWork.config(t.store)
	c.Store, c.Size = t.store, 100
	c.Entries = max(int(float64(c.Entries)*t.scale)/10*10, faultEntries)
	t.config = c
	if c.OwnDisk {
		if err := mayMount(ctx); err != nil {
			return nil, err
		}
	}
	for i, d := range t.distances {
		t.links.set(i, (i+1)%member.Hosts, link{roundTrip: d})
	}
	defer t.links.close()
	through := &t.links
	if t.direct {
		through = nil
	}
	if t.hosts, err = s.startBehind(ctx, c, through); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.hosts.stop()) }()
	if !c.SidelineFar {
		if _, err := askAll(t.hosts.members, member.Order{Do: member.Settle}); err != nil {
			return nil, err
		}
	}
	if _, err := askAll(t.hosts.members, member.Order{Do: member.Load, Clients: 16}); err != nil {
		return nil, err
	}
	if t.span != t.faultWork.lasting {
		t.notes = append(t.notes, fmt.Sprint("it lasted ", t.span))
	}
	return t.faultWork.measure(t, ctx)
}

// mayMount returns errAbsent if processes get no mount namespace here.
func mayMount(ctx context.Context) error {
	probe := exec.CommandContext(ctx, "true")
	if probe.SysProcAttr = member.OwnMounts(); probe.SysProcAttr == nil {
		return fmt.Errorf("mount namespaces are %w", errAbsent)
	}
	if err := probe.Run(); err != nil {
		return fmt.Errorf("mount namespaces are %w: %w", errAbsent, err)
	}
	return nil
}

// lead hands over until the leader is the host that want picks.
func (t *trial) lead(ctx context.Context, want func(member.Roles) int) (member.Roles, error) {
	ctx, cancel := context.WithTimeout(ctx, rolesTimeout)
	defer cancel()
	var roles member.Roles
	err := member.Await(ctx, func() (err error) {
		if roles, err = t.roles(0); err != nil {
			return err
		}
		if roles.Leader < 0 || roles.Voter < 0 {
			return errors.New("nobody leads")
		}
		if roles.Leader == want(roles) {
			return nil
		}
		r, err := t.hosts.members[roles.Leader].ask(
			member.Order{Do: member.HandOver, To: want(roles)})
		return cmp.Or(err, fmt.Errorf("host %d does not get the lead: %s", want(roles), r.Error))
	})
	return roles, err
}

func (t *trial) roles(host int) (member.Roles, error) {
	r, err := t.hosts.members[host].ask(member.Order{Do: member.TellRoles})
	return r.Roles, err
}

// paced runs a light load on one host.
func (t *trial) paced(host int, do member.Kind, clients int, span time.Duration) (timeline, error) {
	r, err := t.hosts.members[host].ask(member.Order{Do: do, Paced: true, Clients: clients,
		Keys: t.config.Entries, Lasting: span, Probes: !t.config.Regions})
	if r.Error != "" {
		fmt.Printf("%s/%s had errors, such as: %s\n", t.name, t.store, r.Error)
	}
	return timeline{r.Each, span}, err
}

// cast gives the hosts their roles. It returns the one that gets sick, and the one that writes.
func (t *trial) cast(ctx context.Context, who role) (sick, writer int, err error) {
	next := func(host int) int { return (host + 1) % member.Hosts }
	roles, err := t.lead(ctx, func(r member.Roles) int {
		if who == theVoter && t.store == laneKV {
			return next(r.Voter)
		}
		return r.Voter
	})
	if err != nil {
		return 0, 0, err
	}
	_, err = askAll(t.hosts.members, member.Order{Do: member.Settle})
	if who == aReplica {
		return next(roles.Leader), roles.Leader, err
	}
	return roles.Voter, next(roles.Voter), err
}

// sicken measures the healthy cluster, and then the same under a fault.
func (t *trial) sicken(ctx context.Context, who role, inflict fault) (figures, error) {
	_, writer, err := t.cast(ctx, who)
	if err != nil {
		return nil, err
	}
	before, err := t.paced(writer, member.Overwrite, writers, t.span/4)
	if err != nil {
		return nil, err
	}
	sick, again, err := t.cast(ctx, who)
	if err != nil {
		return nil, err
	}
	if again != writer {
		t.notes = append(t.notes, "the roles changed before the fault")
	}
	if err := inflict(t, sick); err != nil {
		return nil, err
	}
	during, err := t.paced(again, member.Overwrite, writers, t.span)
	if err != nil {
		return nil, err
	}
	if t.hosts.members[sick].ended() {
		t.notes = append(t.notes, "the process of the sick host has ended")
	}
	f := during.pauseFigures()
	f[healthyP50], f[healthyP99] = before.latency(0.5), before.latency(0.99)
	f[lateP50], f[lateP99] = during.latency(0.5), during.latency(0.99)
	return f, nil
}

// ended reports whether the process has ended by itself.
func (p *process) ended() bool {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
	return strings.Contains(string(stat), ") Z ")
}

// regions measures what calls cost in the leader's region.
func (t *trial) regions(ctx context.Context) (figures, error) {
	if _, err := t.lead(ctx, func(member.Roles) int { return 0 }); err != nil {
		return nil, err
	}
	writes, err := t.paced(0, member.Overwrite, writers, t.span)
	if err != nil {
		return nil, err
	}
	f := figures{lateP50: writes.latency(0.5), lateP99: writes.latency(0.99)}
	for name, do := range map[string]member.Kind{
		readFigure: member.Read, txnFigure: member.Transfer,
	} {
		calls, err := t.paced(0, do, 1, max(t.span/6, time.Second)) // one client has no conflicts
		if err != nil {
			return nil, err
		}
		f[name] = calls.latency(0.5)
	}
	roles, err := t.roles(0)
	if roles.InSync > 0 {
		f["in sync at the end"] = float64(roles.InSync)
	}
	if roles.Leader != 0 {
		t.notes = append(t.notes, "the leader has left the region of the clients")
	}
	return f, err
}

// healthy writes as fast as it can, while host 0 watches the roles.
func (t *trial) healthy(context.Context) (figures, error) {
	if _, err := askAll(t.hosts.members, member.Order{Do: member.Settle}); err != nil {
		return nil, err
	}
	r, err := askEach(t.hosts.members, func(i int) member.Order {
		return member.Order{Do: member.Overwrite, Clients: clientsPerHost, Keys: t.config.Entries,
			Lasting: t.span, Watch: i == 0}
	})
	if err != nil {
		return nil, err
	}
	f, h := reportFigures(r), r.History
	f[failoversFigure], f[handOversFigure] = float64(h.Failovers), float64(h.HandOvers)
	f["changes of the voters' leader"] = float64(h.VoterChanges)
	f["sidelinings"] = float64(h.Sidelinings)
	f[wholeFigure] = 100 * h.Whole.Seconds() / h.Took.Seconds()
	t.notes = append(t.notes, h.Events...)
	if r.Error != "" {
		t.notes = append(t.notes, "one of the errors: "+r.Error)
	}
	return f, nil
}
