//go:build heavy

package deploysim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
	model "github.com/hessonite/kv/internal/testing/deploymodel"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
)

const (
	migrationSteps = 40
	// settleLimit is how long the hosts may need to get to the model's state. A process that has
	// ended counts as running for more than a minute.
	settleLimit = 4 * time.Minute
	// jammedID is the record at which the function of a pass can be made to fail. Otherwise a
	// history would never see a pass that is half done.
	jammedID = 1
)

var usersLayout = format.Layout{Prefix: format.Root + "users/"}

type user struct {
	ID int
	model.Value
	// Writes makes each write of a history change the record.
	Writes int
}

// tableProcess is a declaration of the table, on a node.
type tableProcess struct {
	model.Decl
	users      *kvtable.Table[user]
	migrations []*kvtable.Migration
	node       *kv.Node
}

// tableWorld has a table twice: in the model, and in the store.
type tableWorld struct {
	*rig
	funcs    []model.Func
	programs []model.Decl
	// alwaysPuts says that the functions also store a record that they have not changed.
	alwaysPuts bool
	isJammed   atomic.Bool
	// processes has the one of each client host, or nil.
	processes [maxProcesses]*tableProcess
	// observer declares all migrations, to ask whether they are done.
	observer *tableProcess

	model model.Table
}

func TestMigrations(t *testing.T) {
	testkit.Slow(t)
	forSeeds(t, testkit.BySize(6, 30, 200), func(r *rig) {
		w := newTableWorld(r)
		w.deploy(0, w.programs[0])
		w.write(w.processes[0], w.random.IntN(2))
		for range migrationSteps {
			w.step()
			w.compare()
		}
	})
}

func newTableWorld(r *rig) *tableWorld {
	kind := pick(r, []model.Kind{model.Backfill, model.Split, model.Bonus})
	repeatable := r.random.IntN(2) == 0
	w := &tableWorld{rig: r, funcs: kind.Funcs(repeatable), alwaysPuts: r.random.IntN(2) == 0}
	w.note("the story has kind %d, repeatable %t, always puts %t", kind, repeatable, w.alwaysPuts)
	// A fence ends the rollbacks, so the releases before it come more often.
	all := model.Programs()
	w.programs = append(all, all[0], all[1], all[1],
		model.Decl{Name: "r2 with both", Declares: 0b011})
	w.observer = w.declare(model.Decl{Declares: 1<<model.Migrations - 1})
	for range maxProcesses {
		r.hosts.Stop(r.hosts.AddWorker())
	}
	return w
}

func migrationName(m int) string { return fmt.Sprint("m", m) }

func migrationNames(s model.Set) (names []string) {
	for m := range model.Migrations {
		if s.Has(m) {
			names = append(names, migrationName(m))
		}
	}
	return names
}

func (w *tableWorld) declare(d model.Decl) *tableProcess {
	p := &tableProcess{Decl: d, node: w.store()}
	p.users = kvtable.New("users", func(u user) kvtable.Key { return kvtable.K(u.ID) }, kvtable.Options[user]{
		Requires: migrationNames(d.Requires), Allows: migrationNames(d.Allows)})
	for m, f := range w.funcs {
		if !d.Declares.Has(m) {
			continue
		}
		var options []kvtable.MigrationOption
		if f.Repeatable {
			options = append(options, kvtable.Repeatable())
		}
		migrate := func(tx *kv.Tx, u user) error { return w.migrate(tx, p, m, u) }
		p.migrations = append(p.migrations,
			kvtable.NewMigration(migrationName(m), p.users, migrate, options...))
	}
	return p
}

func (w *tableWorld) migrate(tx *kv.Tx, p *tableProcess, m int, u user) error {
	if u.ID == jammedID && w.isJammed.Load() {
		all, err := usersLayout.ReadMigrations(tx)
		if err != nil {
			return err
		}
		if !all.HasPassed(migrationName(m)) {
			return errors.New("jammed")
		}
	}
	before := u.Value
	u.Value = w.funcs[m].Apply(before)
	if u.Value == before && !w.alwaysPuts {
		return nil
	}
	return p.users.Put(tx, u)
}

func (w *tableWorld) running() (all []model.Decl) {
	for _, p := range w.processes {
		if p != nil {
			all = append(all, p.Decl)
		}
	}
	return all
}

func (w *tableWorld) step() {
	// Most histories use few hosts, because any stranger keeps all migrations waiting.
	place := min(w.random.IntN(maxProcesses), w.random.IntN(maxProcesses), w.random.IntN(maxProcesses))
	writer := w.processes[place]
	if writer == nil || w.random.IntN(4) == 0 {
		writer = w.declare(pick(w.rig, w.programs))
		writer.Name += " without Prepare"
	}
	m := w.random.IntN(model.Migrations)
	switch choice := w.random.IntN(20); {
	case choice < 6:
		w.deploy(place, pick(w.rig, w.programs))
	case choice < 8:
		w.end(1 + w.random.IntN(maxProcesses-1))
	case choice < 14:
		w.write(writer, w.random.IntN(2))
	case choice < 15:
		w.remove(writer, w.random.IntN(2))
	case choice < 17:
		w.resolve(m%2, w.random.IntN(2) == 0)
	case choice < 19:
		w.unfence(m % 2)
	default:
		w.isJammed.Store(!w.isJammed.Load())
		w.note("jammed is %t", w.isJammed.Load())
	}
}

func (w *tableWorld) end(place int) {
	if w.processes[place] == nil {
		return
	}
	if w.random.IntN(2) == 0 {
		w.note("kill %s on host %d", w.processes[place].Name, place)
		w.hosts.Kill(place + 1)
	} else {
		w.note("stop %s on host %d", w.processes[place].Name, place)
		w.hosts.Stop(place + 1)
	}
	w.processes[place] = nil
}

// refusals has a part of the message of each verdict.
var refusals = map[model.Verdict]string{
	model.Fenced:   "deploy a release that names it",
	model.NotDone:  "deploy a release that declares the migration",
	model.Stranger: "a program that does not name it runs",
}

func (w *tableWorld) compareVerdict(err error, want model.Verdict) {
	w.Helper()
	if want == model.OK {
		w.must(err)
	} else if !errors.Is(err, kvtable.ErrSchema) || !strings.Contains(err.Error(), refusals[want]) {
		w.fail("got %v, want the verdict %q", err, want)
	}
}

// deploy replaces the process of a host.
func (w *tableWorld) deploy(place int, d model.Decl) {
	host := place + 1
	w.hosts.Stop(host)
	w.processes[place] = nil
	want, m := w.model.Start(d, w.running())
	w.note("deploy %s on host %d: %q", d.Name, place, want)

	p := w.declare(d)
	w.parts = []kv.Part{p.users}
	w.hosts.Start(host)
	ctx, cancel := context.WithTimeout(w.Context(), settleLimit)
	defer cancel()
	err := w.hosts.Host(host).Ready(ctx)
	w.compareVerdict(err, want)
	if err == nil {
		p.node = w.hosts.Node(host)
		w.processes[place] = p
		return
	}
	if !strings.Contains(err.Error(), fmt.Sprintf("%q", migrationName(m))) {
		w.fail("got %v, which does not name the migration %d", err, m)
	}
	w.hosts.Stop(host)
}

func (w *tableWorld) write(p *tableProcess, id int) {
	v := w.model.Records[id].Value
	switch value := uint8(w.random.IntN(3)); w.random.IntN(4) {
	case 0:
		v.Field = value
	case 1:
		v.Copy = value
	case 2:
		v.Field, v.Copy = value, value
	}
	want := w.model.Write(p.Decl, id, &v)
	w.note("%s writes %+v to %d: %q", p.Name, v, id, want)
	u := user{ID: id, Value: v, Writes: len(w.history)}
	err := p.node.Transact(w.Context(), func(tx *kv.Tx) error { return p.users.Put(tx, u) })
	w.compareVerdict(err, want)
}

func (w *tableWorld) remove(p *tableProcess, id int) {
	if !w.model.Records[id].Exists {
		return
	}
	w.note("%s deletes %d", p.Name, id)
	want := w.model.Write(p.Decl, id, nil)
	err := p.node.Transact(w.Context(), func(tx *kv.Tx) error { return p.users.Delete(tx, kvtable.K(id)) })
	w.compareVerdict(err, want)
}

// command does what a host does for kvctl migration.
func (w *tableWorld) command(verb admin.MigrationVerb, m int) error {
	c := rawtable.MigrationCommand{Node: w.store(),
		MigrationCommand: admin.MigrationCommand{Verb: verb, Table: "users", Name: migrationName(m)}}
	_, err := c.Run(w.Context())
	return err
}

func (w *tableWorld) resolve(m int, repeat bool) {
	if !w.model.Begun.Has(m) {
		return
	}
	verb := admin.AcceptMigration
	if repeat {
		verb = admin.RepeatMigration
	}
	w.note("kvctl migration %s %d", verb, m)
	w.model.Resolve(m, repeat)
	w.must(w.command(verb, m))
}

func (w *tableWorld) unfence(m int) {
	if !w.model.Fenced.Has(m) {
		return
	}
	isAccepted := w.model.Unfence(m, w.running())
	w.note("kvctl migration unfence %d: %t", m, isAccepted)
	err := w.command(admin.UnfenceMigration, m)
	if !isAccepted {
		if err == nil || !strings.Contains(err.Error(), "a program that requires") {
			w.fail("got %v, want a refusal", err)
		}
		return
	}
	// The refusal for a process that has ended says to try again in a minute.
	for attempt := 0; err != nil && attempt < 2; attempt++ {
		time.Sleep(time.Minute)
		err = w.command(admin.UnfenceMigration, m)
	}
	w.must(err)
}

// tableState is what the model and the store must agree on.
type tableState struct {
	Records                     [2]model.Record
	Begun, Passed, Fenced, Done model.Set
	// Waits has why each migration does not go on that a running process has got to.
	Waits [model.Migrations]string
}

// compare lets the model do all that the processes can do by themselves, and waits until they have.
// What they do beyond that is found by a later comparison.
func (w *tableWorld) compare() {
	cursors := w.model.Next
	want := w.settleModel()
	if w.model.Next != cursors && slices.Contains(want.Waits[:], format.MigrationFailing) {
		// A pass that fails waits before its next attempt. The state does not show when that has
		// got over a record that it leaves as it is.
		time.Sleep(settleLimit)
	}
	got := w.readState(want)
	for began := time.Now(); got != want; got = w.readState(want) {
		if time.Since(began) > settleLimit {
			w.fail("got  %+v\nwant %+v", got, want)
		}
		time.Sleep(time.Second)
	}
	time.Sleep(2 * time.Second)
	if got := w.readState(want); got != want {
		w.fail("a moment later got %+v\nwant %+v", got, want)
	}
}

func (w *tableWorld) settleModel() tableState {
	var want tableState
	for before := (*model.Table)(nil); before == nil || *before != w.model; {
		before = new(w.model)
		want.Waits = [model.Migrations]string{}
		for _, d := range w.running() {
			if m, wait := w.work(d); wait != "" {
				want.Waits[m] = wait
			}
		}
	}
	want.Records = w.model.Records
	want.Begun, want.Passed, want.Fenced = w.model.Begun, w.model.Passed, w.model.Fenced
	for m := range model.Migrations {
		if w.model.Done(m) {
			want.Done |= 1 << m
		}
	}
	return want
}

// work makes one step of a process in the model. It returns the migration, and why that waits.
func (w *tableWorld) work(d model.Decl) (m int, wait string) {
	next := w.model
	verdict, m := next.Work(d, w.funcs, w.running())
	if verdict == model.Stranger {
		return m, format.WaitsForProgram
	}
	if m >= 0 && w.isAtJam(m) {
		return m, format.MigrationFailing
	}
	w.model = next
	if verdict == model.Ambiguous {
		return m, format.WaitsForDecision
	}
	return m, ""
}

// isAtJam reports whether the next record of a migration's pass is the one at which it fails.
func (w *tableWorld) isAtJam(m int) bool {
	left := w.model.Records[w.model.Next[m]:w.model.End[m]]
	next := slices.IndexFunc(left, func(r model.Record) bool { return r.Exists })
	return w.isJammed.Load() && next >= 0 && int(w.model.Next[m])+next == jammedID
}

// readState reads the state of the store. It has the waits only of the migrations that wait in
// want.
func (w *tableWorld) readState(want tableState) tableState {
	var got tableState
	r := w.store().Reader(w.Context())
	for it, err := range r.Scan([]byte(usersLayout.Records())) {
		w.must(err)
		id, record := w.decodeRecord(it)
		got.Records[id] = record
	}
	all, err := usersLayout.ReadMigrations(r)
	w.must(err)
	states, err := format.SiteOf(w.store()).States(w.Context(), usersLayout)
	w.must(err)
	for m := range model.Migrations {
		name := migrationName(m)
		isDone, err := w.observer.migrations[m].Done(r)
		w.must(err)
		got.Done |= setOf(m, isDone)
		got.Begun |= setOf(m, all.HasBegun(name))
		got.Passed |= setOf(m, all.HasPassed(name))
		got.Fenced |= setOf(m, all.Tracked.Of(name).Fenced)
		i := slices.IndexFunc(states, func(s format.MigrationState) bool { return s.Name == name })
		if i >= 0 && want.Waits[m] != "" {
			got.Waits[m] = cmp.Or(states[i].Wait.For, states[i].State)
		}
	}
	return got
}

func setOf(m int, isMember bool) model.Set {
	if isMember {
		return 1 << m
	}
	return 0
}

func (w *tableWorld) decodeRecord(it kv.Item) (id int, _ model.Record) {
	stored, err := usersLayout.Decode(it)
	w.must(err)
	var u user
	w.must(json.Unmarshal(stored.Data, &u))
	record := model.Record{Exists: true, Value: u.Value}
	for m := range model.Migrations {
		marker, isMarked := stored.Markers.Find(migrationName(m))
		if marker.Due {
			record.Markers[m] = model.Due
		} else if isMarked {
			record.Markers[m] = model.Changed
		}
	}
	return u.ID, record
}
