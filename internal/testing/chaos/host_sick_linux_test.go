package chaos

import (
	"errors"
	"flag"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var sickFor = flag.Duration("sick", testkit.BySize(2*time.Second, 3*time.Second, 30*time.Second),
	"for how long TestSickDisk keeps a fault once the others have taken over")

// takeOverLimit is five times the target. It cannot be much longer: sooner or later a frozen file
// system stops the whole process, and the others then take over as if the host had died.
const takeOverLimit = 15 * time.Second

// sickDisk is one case of TestSickDisk.
type sickDisk struct{ frozen, primary, syncAlways bool }

func (c sickDisk) String() string {
	either := func(is bool, yes, no string) string {
		return map[bool]string{true: yes, false: no}[is]
	}
	return either(c.frozen, "frozen", "full") + either(c.primary, " primary", " replica") +
		either(c.syncAlways, " with SyncAlways", "")
}

// The file system of one host is really frozen, or really full. Writes go on through the other two,
// and nothing that was acknowledged is lost. When the fault ends, the host gets in sync again
// without a restart.
func TestSickDisk(t *testing.T) {
	cases := []sickDisk{
		{frozen: true, primary: true}, {}, {frozen: true}, {primary: true},
		{true, true, true}, {false, false, true}, {true, false, true}, {false, true, true},
	}
	if !rig.FlagGiven("sick") {
		cases = cases[:testkit.BySize(2, 4, len(cases))]
	}
	for _, c := range cases {
		t.Run(c.String(), func(t *testing.T) {
			t.Parallel()
			c.run(t)
		})
	}
}

func (c sickDisk) run(t *testing.T) {
	const sick = 0
	s := newSite(t, 3, hostArg{SyncAlways: c.syncAlways})
	v, err := newVolume(t, s.procs[sick].arg.dataDir())
	if err != nil {
		t.Log("left out, because no file system can be mounted here:", err)
		return
	}
	s.volumes = map[int]*volume{sick: v}
	begin, end := v.fill, v.free
	if c.frozen {
		begin, end = v.freeze, v.thaw
	}
	s.start(0, 1, 2)
	s.ready()
	s.whole()
	if c.primary {
		s.makePrimary(sick)
	} else {
		s.makePrimary(sick + 1)
	}
	l := newLedger(s.fleet)
	defer l.report()
	s.clients.begin(seed(t))
	s.clients.burst()
	l.enter(s.clients.collect())

	s.clients.burst() // so that the fault meets writes, also through the sick host
	s.clients.hostIsDown(sick, true, c.primary)
	began := time.Now()
	must(t, begin())
	healthy := s.procs[sick+1:]
	s.await("the others to go on alone", func() error { return goOnAlone(healthy) })
	t.Logf("the others go on alone after %v", time.Since(began).Round(time.Millisecond))
	alone := time.Now()
	if alone.Sub(began) > takeOverLimit {
		t.Errorf("that is more than %v", takeOverLimit)
	}
	keepWriting(t, healthy, l)

	ended := time.Now()
	must(t, end())
	s.await("all to be in sync", func() error { return inSync(s.procs, 2) })
	s.await("the host to be ready", func() error {
		// A voter that has failed to write stays stopped until a restart, and its node goes on.
		if st, _ := s.procs[sick].state(); strings.Contains(st.Fault, syscall.ENOSPC.Error()) {
			t.Log("the host is in sync, but not ready:", st.Fault)
			return nil
		}
		return s.procs[sick].call("Ready", time.Second, new(int), askPatience)
	})
	t.Logf("the host is back after %v", time.Since(ended).Round(time.Millisecond))
	s.clients.hostIsUp(sick, time.Now())
	s.clients.end()
	for _, r := range s.clients.collect() {
		// Until the others had taken over, a request could fail. None could read what is outdated.
		if r.began.After(alone) || r.Err == "" || r.Err == "absent" {
			l.enter([]*request{r})
		} else {
			l.requests = append(l.requests, r)
		}
	}
	l.check(s.same(30 * time.Second))
}

// makePrimary hands over to a host, and waits until the others are in sync.
func (s *site) makePrimary(i int) {
	s.await(s.procs[i].id()+" to be the primary", func() error {
		if at := s.primary(); at >= 0 && at != i {
			heir := Heir{ID: s.procs[i].id(), Timeout: askPatience}
			if err := s.procs[at].call("HandOver", heir, new(int), 2*askPatience); err != nil {
				return err
			}
		}
		return inSync(s.procs[i:i+1], 2)
	})
}

// inSync returns nil if one of the hosts is the primary, and has so many replicas in sync.
func inSync(hosts []*proc, replicas int) error {
	var errs []error
	for _, p := range hosts {
		st, err := p.state()
		if err == nil && st.CanWrite && st.InSync == replicas {
			return nil
		}
		errs = append(errs, fmt.Errorf("%s: %+v", p.id(), st), err)
	}
	return errors.Join(errs...)
}

// goOnAlone returns nil if two hosts wait for no third, and each takes a write.
func goOnAlone(hosts []*proc) error {
	if err := inSync(hosts, 1); err != nil {
		return err
	}
	for _, p := range hosts {
		if r := p.ask(Call{Kind: callSet, Key: "alone"}); r.Err != "" {
			return fmt.Errorf("a write through %s: %s", p.id(), r.Text)
		}
	}
	return nil
}

// keepWriting writes through the hosts in turn. It fails the test if the writes mostly stand still,
// as they do when the sick host is let in again and again.
func keepWriting(t *testing.T, hosts []*proc, l *ledger) {
	var writes []*request
	var still time.Duration
	began := time.Now()
	for i := 0; time.Since(began) < *sickFor; i++ {
		r := &request{Call: Call{Kind: callSet, Key: fmt.Sprint("sick-", i)}, began: time.Now()}
		r.Result = hosts[i%len(hosts)].ask(r.Call)
		if r.took = time.Since(r.began); r.took > time.Second {
			still += r.took
		}
		if r.Err != "" {
			t.Errorf("a write through %s: %s", hosts[i%len(hosts)].id(), r.Text)
		}
		writes = append(writes, r)
		time.Sleep(callEvery)
	}
	l.requests = append(l.requests, writes...)
	if took := time.Since(began); still > max(took/2, 3*time.Second) {
		t.Errorf("writes stood still for %v of %v", still, took)
	}
}
