//go:build heavy

package migrations

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

var must = testkit.Must

type client struct {
	ID     string
	Street string `json:",omitempty"`
	Credit int    `json:",omitempty"`
}

type options = kvtable.Options[client]

func clientID(c client) kvtable.Key { return kvtable.K(c.ID) }

var (
	addresses = kvtable.New("addresses", clientID)
	layout    = format.Layout{Prefix: format.Root + "clients/"}
)

// release is a declaration of the table of clients.
type release struct {
	*kvtable.Table[client]
	migration *kvtable.Migration // the last one
}

func plain(o ...options) release { return release{Table: kvtable.New("clients", clientID, o...)} }

func requiring(names ...string) release { return plain(options{Requires: names}) }
func allowing(names ...string) release  { return plain(options{Allows: names}) }

func (r release) with(
	name string, f func(*kv.Tx, client) error, opts ...kvtable.MigrationOption,
) release {
	r.migration = kvtable.NewMigration(name, r.Table, f, opts...)
	return r
}

// withCopy is release 2 of the manual's split.
func (r release) withCopy(opts ...kvtable.MigrationOption) release {
	return r.with("copy", func(tx *kv.Tx, c client) error {
		return addresses.Put(tx, client{ID: c.ID, Street: c.Street})
	}, opts...)
}

// withClear is the migration of its release 3.
func (r release) withClear() release {
	return r.with("clear", func(tx *kv.Tx, c client) error {
		c.Street = ""
		return r.Put(tx, c)
	}, kvtable.Repeatable())
}

// withBonus has a migration that shows if it gets a record twice.
func (r release) withBonus() release { return r.with("bonus", r.payBonus) }

// withSlowBonus has the same migration, but a test can interrupt it between two records.
func (r release) withSlowBonus() release {
	r.migration = kvtable.NewMigration("bonus", r.Table, func(tx *kv.Tx, c client) error {
		time.Sleep(2 * time.Second)
		return r.payBonus(tx, c)
	})
	return r
}

func (r release) payBonus(tx *kv.Tx, c client) error {
	c.Credit += 10
	return r.Put(tx, c)
}

// shop is a service with a host on which the test deploys.
type shop struct {
	*testing.T
	n       *kv.Node
	group   *kvtest.Cluster // nil on a standalone node
	running release

	mu  sync.Mutex
	log bytes.Buffer
}

func (s *shop) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(b)
}

func (s *shop) logged() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.String()
}

func (s *shop) logger() hclog.Logger { return hclog.New(&hclog.LoggerOptions{Output: s}) }

// open runs the first release, which stores Ann and Bob.
func (s *shop) open() {
	s.deploy(plain())
	s.save(client{ID: "ann", Street: "Elm"}, client{ID: "bob", Street: "Oak"})
}

// alone runs f on a standalone node.
func alone(t *testing.T, f func(*shop)) {
	kvtest.Bubble(t, func(t *testing.T) {
		s := &shop{T: t}
		n, err := kv.Open(t.Context(), kv.Options{Logger: s.logger()})
		must(t, err)
		defer n.Close()
		s.n = n
		s.open()
		f(s)
	})
}

// inCluster runs f on node 0 of three, at a feature level.
func inCluster(t *testing.T, level uint32, f func(*shop)) {
	kvtest.Bubble(t, func(t *testing.T) {
		s := &shop{T: t}
		s.group = kvtest.NewGroup(t, 3,
			kvtest.WithCoordinator(cluster.WithView(cluster.View{Version: 1, Level: level})),
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.Logger = s.logger() }))
		s.n = s.group.Node(0)
		runAnew(s.n)
		s.open()
		f(s)
	})
}

func runAnew(n *kv.Node) {
	deploy.UpkeepOf(n).Hash = rand.Text()
	deploy.UpkeepOf(n).ProcessName = rand.Text()
}

// start replaces the release on the shop's host, and gives its migrations a few seconds.
func (s *shop) start(r release) error {
	if err := r.Prepare(s.Context(), s.n); err != nil {
		return err
	}
	s.running = r
	synctest.Sleep(3 * time.Second)
	return nil
}

func (s *shop) deploy(r release) {
	s.Helper()
	must(s, s.start(r))
}

// beside starts a new process on another node.
func (s *shop) beside(node int, r release) (*kv.Node, error) {
	s.group.Kill(node)
	s.group.Restart(node)
	n := s.group.Node(node)
	runAnew(n)
	return n, r.Prepare(s.Context(), n)
}

func (s *shop) write(f func(*kv.Tx) error) error { return s.n.Transact(s.Context(), f) }

func (s *shop) saveAs(r release, all ...client) error {
	return s.write(func(tx *kv.Tx) (err error) {
		for _, c := range all {
			err = errors.Join(err, r.Put(tx, c))
		}
		return err
	})
}

func (s *shop) save(all ...client) {
	s.Helper()
	must(s, s.saveAs(s.running, all...))
}

// holds checks all records of a table, such as "[{ann Elm 0}]".
func (s *shop) holds(table *kvtable.Table[client], want string) {
	s.Helper()
	got, err := kv.Collect(table.All(s.n.Reader(s.Context(), kv.Linearizable()), kvtable.Query{}))
	must(s, err)
	if fmt.Sprint(got) != want {
		s.Fatalf("the table holds %v, want %s\n%s", got, want, s.status())
	}
}

// isDone checks Done, both within a transaction and outside of one.
func (s *shop) isDone(r release, want bool) {
	s.Helper()
	outside, err := r.migration.Done(s.n.Reader(s.Context()))
	must(s, err)
	var within bool
	must(s, s.write(func(tx *kv.Tx) (err error) {
		for range 100 { // more often than a transaction may scan
			within, err = r.migration.Done(tx)
		}
		return err
	}))
	if outside != want || within != want {
		s.Fatalf("Done is %t, and %t in a transaction\n%s", outside, within, s.status())
	}
}

func (s *shop) hasMarkers(want int) {
	s.Helper()
	got, err := s.n.Count(s.Context(), []byte(layout.AllMarkers()))
	must(s, err)
	if got != want {
		s.Fatalf("there are %d markers, want %d", got, want)
	}
}

// status returns the migrations, problems and notices of the cluster's report.
func (s *shop) status() string {
	s.Helper()
	report, err := kvhttp.Survey(s.Context(), s.n)
	must(s, err)
	text := fmt.Sprintf("%+v\n", report.Migrations)
	for _, p := range report.Problems {
		text += fmt.Sprintln(p.Kind, p.Text, p.Remedy, p.Command)
	}
	for _, notice := range report.Notices {
		text += fmt.Sprintln(notice.Kind, notice.Text)
	}
	return text
}

// says checks that a text has some others, in this order.
func (s *shop) says(text string, wants ...string) {
	s.Helper()
	rest := text
	for _, want := range wants {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			s.Fatalf("%q is missing, or out of order, in\n%s", want, text)
		}
	}
}

// fails checks the text of an error.
func (s *shop) fails(err error, wants ...string) {
	s.Helper()
	if err == nil {
		s.Fatalf("there is no error that says %q", wants)
	}
	s.says(err.Error(), wants...)
}

// refuses is fails for an ErrSchema.
func (s *shop) refuses(err error, wants ...string) {
	s.Helper()
	s.fails(err, wants...)
	if !errors.Is(err, kvtable.ErrSchema) {
		s.Fatalf("%v is no ErrSchema", err)
	}
}

// kvctl carries out a command of `kvctl migration`, and gives the service time to notice.
func (s *shop) kvctl(verb admin.MigrationVerb, name string) error {
	c := rawtable.MigrationCommand{Node: s.n,
		MigrationCommand: admin.MigrationCommand{Verb: verb, Table: "clients", Name: name}}
	for _, c.Preview = range []bool{true, false} {
		if _, err := c.Run(s.Context()); err != nil {
			return err
		}
	}
	synctest.Sleep(deploy.LookEvery + 3*time.Second)
	return nil
}

func (s *shop) stored() format.Migrations {
	s.Helper()
	all, err := layout.ReadMigrations(s.n.Reader(s.Context(), kv.Linearizable()))
	must(s, err)
	return all
}
