//go:build heavy

package tablesim

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

// TestDeployments makes random deployments on one table and one queue. Those that the manual allows
// are never refused, and one that renames a field or changes its type is.
func TestDeployments(t *testing.T) {
	for seed := range testkit.BySize(4, 20, 300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				s := newService(t, uint64(seed))
				for range 10 {
					s.step()
					s.refuseOnTable()
				}
				s.refuseOnQueue()
			})
		})
	}
}

const lateWorker = 2 // the other hosts get each deployment

// service has three hosts, and knows what they have stored.
type service struct {
	*testing.T
	rand    *rand.Rand
	cluster *kvtest.Cluster
	hosts   [3]*process
	line    []release // to which a rollback may return; the last one is deployed
	highest int       // version
	// used has the fields that any release has had, and converted those that an Upgrade fills.
	used, converted fieldSet
	started         lineage
	records         []stored
	jobs            int
	ran             sync.Map // the values of the jobs by their IDs
}

type process struct {
	release
	program
	node *kv.Node
	stop func()
}

type stored struct {
	id string
	release
}

// lineage has the types that have started.
type lineage []release

// mayBeRenamed returns the fields of a release whose renaming shows. It does not if another type
// lacks the field and is as near, because the new name may be a field that is added to that one.
func (l lineage) mayBeRenamed(r release) (fields fieldSet) {
	for field := fieldSet(1); field&allFields != 0; field <<= 1 {
		shared := func(r release) int { return bits.OnesCount8(uint8(r.fields &^ field)) }
		if !slices.ContainsFunc(l, func(other release) bool {
			return other.fields&field == 0 && shared(other) >= shared(r)
		}) {
			fields |= field
		}
	}
	return fields
}

func newService(t *testing.T, seed uint64) *service {
	s := &service{T: t, rand: rand.New(rand.NewPCG(seed, 0)), cluster: kvtest.NewGroup(t, 3)}
	t.Cleanup(s.stopAll)
	s.deploy(release{fields: fieldSet(s.rand.IntN(int(allFields)))})
	s.restart(lateWorker, s.line[0])
	return s
}

func (s *service) check(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

// pick returns one of the fields of a set, or none.
func (s *service) pick(from fieldSet) fieldSet {
	for _, i := range s.rand.Perm(len(fieldNames)) {
		if from&(1<<i) != 0 {
			return 1 << i
		}
	}
	return 0
}

func (s *service) step() {
	r := s.line[len(s.line)-1]
	switch s.rand.IntN(7) {
	case 0, 1:
		if s.hosts[lateWorker].fields&^r.fields != 0 {
			// The worker is the same program, so its last start counts as a rollback. From there,
			// this release would remove a field and add another.
			s.roll()
		}
		r.fields |= s.pick(^r.fields)
		s.deploy(r)
	case 2:
		r.fields &^= s.pick(r.fields &^ s.converted)
		s.deploy(r)
	case 3:
		r.fields &^= s.pick(r.fields &^ s.converted)
		r.version++
		r.upgrades = r.upgrades || s.rand.IntN(2) == 0
		s.deploy(r)
	case 4:
		s.convert(r)
	case 5:
		r.indexed = !r.indexed
		s.deploy(r)
	case 6:
		s.line = s.line[:max(1, len(s.line)-1)]
		s.roll()
	}
	if s.rand.IntN(2) == 0 {
		s.restart(lateWorker, s.line[max(0, len(s.line)-3)])
	}
	if !slices.ContainsFunc(s.hosts[:], func(p *process) bool { return p.indexed }) {
		s.check(s.hosts[0].dropIndex(s.Context(), s.hosts[0].node))
	}
}

// convert changes the meaning of a field in the manual's two releases.
func (s *service) convert(r release) {
	from, to := s.pick(r.fields&^s.converted), s.pick(^s.used)
	if from == 0 || to == 0 {
		return
	}
	s.converted |= to
	r.fields |= to
	r.version = s.highest + 1
	r.upgrades = true
	s.line = nil // from now on, no program reads the old field
	s.deploy(r)
	s.restart(lateWorker, r)
	r.fields &^= from
	r.version++
	s.deploy(r)
}

func (s *service) deploy(r release) {
	s.line = append(s.line, r)
	s.used |= r.fields
	s.highest = max(s.highest, r.version)
	s.roll()
}

func (s *service) roll() {
	r := s.line[len(s.line)-1]
	s.started = append(s.started, r)
	for _, host := range s.rand.Perm(lateWorker) {
		s.restart(host, r)
	}
}

// restart replaces the program of a host. Then the old and the new programs work side by side.
func (s *service) restart(host int, r release) {
	s.Logf("host %d starts with %s, %+v", host, r.fields, r)
	if old := s.hosts[host]; old != nil {
		old.stop()
	}
	p := s.consume(host, r)
	s.check(p.prepare(s.Context(), p.node))
	for _, p := range s.hosts {
		if p != nil {
			s.write(p)
			s.read(p)
		}
	}
	s.await("all jobs have run", func() bool { return s.countRun() == s.jobs })
}

func (s *service) consume(host int, r release) *process {
	p := &process{release: r, program: r.program(), node: s.cluster.Node(host)}
	ctx, cancel := context.WithCancel(s.Context())
	var working sync.WaitGroup
	working.Go(func() { p.work(ctx, p.node, func(v string) { s.ran.Store(idIn(v), v) }) })
	p.stop = func() {
		cancel()
		working.Wait()
	}
	s.hosts[host] = p
	time.Sleep(100 * time.Millisecond)
	return p
}

func (s *service) stopAll() {
	for _, p := range s.hosts {
		if p != nil {
			p.stop()
		}
	}
}

func (s *service) write(p *process) {
	id := fmt.Sprintf("%04d", len(s.records))
	s.records = append(s.records, stored{id, p.release})
	s.jobs++
	other := &s.records[s.rand.IntN(len(s.records))]
	s.check(p.node.Transact(s.Context(), func(tx *kv.Tx) error {
		err := errors.Join(p.insert(tx, id), p.putJob(tx, id))
		if other.version > p.version { // the manual rules that out
			return err
		}
		return errors.Join(err, p.update(tx, other.id))
	}))
	if other.version < p.version {
		other.fields &= p.fields
		other.version = p.version
	}
}

// read checks that a program finds all records, and each field of theirs that it knows.
func (s *service) read(p *process) {
	values, err := p.list(p.node.Reader(s.Context(), kv.Linearizable()))
	s.check(err)
	if len(values) != len(s.records) {
		s.Fatalf("got %d records, want %d", len(values), len(s.records))
	}
	for i, value := range values {
		for _, name := range (s.records[i].fields & p.fields).String() {
			if !strings.Contains(value, fmt.Sprintf(`"%c":7`, name)) {
				s.Fatalf("%s has lost the field %c", value, name)
			}
		}
	}
}

func (s *service) countRun() (count int) {
	for range s.ran.Range {
		count++
	}
	return count
}

func (s *service) await(what string, ok func() bool) {
	for began := time.Now(); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			s.Fatalf("want: %s", what)
		}
	}
}

// slips returns the deployed release with a changed type, and with a renamed field if it has one.
func (s *service) slips() []release {
	r := s.line[len(s.line)-1]
	field := s.pick(s.started.mayBeRenamed(r))
	r.fields = worded
	slips := []release{r}
	if field != 0 {
		r.fields = allFields&^field | renamed
		slips = append(slips, r)
	}
	return slips
}

func (s *service) refuseOnTable() {
	for _, r := range s.slips() {
		err := r.program().prepare(s.Context(), s.cluster.Node(s.rand.IntN(lateWorker)))
		if !errors.Is(err, kvtable.ErrSchema) {
			s.Fatalf("Prepare with %s got %v, want ErrSchema", r.fields, err)
		}
	}
}

// refuseOnQueue ends the test, because a consumer of any type starts. It is the job that fails.
func (s *service) refuseOnQueue() {
	s.stopAll()
	old, slips := s.hosts[0], s.slips()
	s.check(old.node.Transact(s.Context(), func(tx *kv.Tx) error { return old.putJob(tx, "last") }))
	p := s.consume(0, slips[s.rand.IntN(len(slips))])
	s.await(fmt.Sprint("the job fails with ", p.fields), func() bool {
		failures, err := p.failures(s.Context(), p.node)
		return err == nil && failures == 1
	})
	if value, ran := s.ran.Load("last"); ran {
		s.Errorf("the handler has had %s", value)
	}
}
