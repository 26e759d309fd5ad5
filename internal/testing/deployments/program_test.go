//go:build heavy

package deployments

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
)

// This file is the program that the tests deploy. It takes requests on its standard input.

const childVariable = "HESSONITE_TEST_DEPLOYMENT"

func TestMain(m *testing.M) {
	var err error
	switch {
	case os.Getenv(childVariable) != "":
		err = runChild(os.Getenv(childVariable))
	case os.Getenv(shopVariable) != "":
		err = runShop(os.Getenv(shopVariable))
	default:
		testkit.ManyStores()
		os.Exit(m.Run())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// release stands for the source of a build.
type release struct {
	Program string // four letters; "tool" knows two fields, and nothing else of the table
	Build   string

	HasField, HasIndex, HasMigration bool
	Folds                            bool // the index of the names ignores capitals
	Days                             int  // for which a session is kept; 0 is no Expires
	ExpiresVersion                   int
}

// place says where a process runs.
type place struct {
	ID, Dir, Advertise string
	Peers              []string
}

type launch struct {
	Release release
	Place   place
}

// request has one of its fields.
type request struct {
	Put   *Session
	Find  string // a name
	Await string // a migration
	Check bool
}

type answer struct {
	Error    string
	Found    int
	Report   kvtable.Report
	Done     map[string]bool   // the migrations
	Expiries map[int]time.Time // of all sessions
}

// Session is a record as the first release has it.
type Session struct {
	ID   int
	Name string
	At   time.Time
}

type widerSession struct {
	Session
	Agent string
}

type toolSession struct {
	ID   int
	Name string
}

func (s Session) session() Session     { return s }
func (s toolSession) session() Session { return Session{ID: s.ID, Name: s.Name} }

type record interface{ session() Session }

func runChild(arg string) error {
	var l launch
	if err := json.Unmarshal([]byte(arg), &l); err != nil {
		return err
	}
	switch {
	case l.Release.Program == "tool":
		return serve[toolSession](l)
	case l.Release.HasField:
		return serve[widerSession](l)
	}
	return serve[Session](l)
}

type program[T record] struct {
	release
	n        *kv.Node
	sessions *kvtable.Table[T]
	byName   *kvtable.Index[T]
}

func declare[T record](r release) *program[T] {
	o := kvtable.Options[T]{ExpiresVersion: r.ExpiresVersion}
	if r.Days > 0 {
		o.Expires = func(v T) time.Time { return v.session().At.AddDate(0, 0, r.Days) }
	}
	p := &program[T]{release: r}
	id := func(v T) kvtable.Key { return kvtable.K(v.session().ID) }
	p.sessions = kvtable.New("sessions", id, o)
	if r.Program == "tool" {
		return p
	}
	p.byName = p.sessions.Index("name", func(v T) kvtable.Key { return p.keyOf(v.session().Name) })
	if r.HasIndex {
		p.sessions.Index("at", func(v T) kvtable.Key { return kvtable.K(v.session().At) })
	}
	if r.HasMigration {
		kvtable.NewMigration("rewrite", p.sessions, p.sessions.Put)
	}
	return p
}

func (r release) keyOf(name string) kvtable.Key {
	if r.Folds {
		name = strings.ToLower(name)
	}
	return kvtable.K(name)
}

// serve answers once for the start, and then for each request. It logs to its standard error.
func serve[T record](l launch) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	in, out, p := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout), declare[T](l.Release)
	o := kvhost.Options{ID: l.Place.ID, Dir: l.Place.Dir, Advertise: l.Place.Advertise,
		Peers: l.Place.Peers, Log: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	if o.Peers != nil {
		o.Cluster = clusterName
	}
	h, err := kvhost.Start(ctx, o, p.sessions)
	if err != nil {
		return out.Encode(answer{Error: err.Error()})
	}
	p.n = h.Node()
	for r := (request{}); ; {
		var a answer
		if err := p.handle(ctx, r, &a); err != nil {
			a.Error = err.Error()
		}
		r = request{}
		if out.Encode(a) != nil || in.Decode(&r) != nil {
			return h.Close()
		}
	}
}

func (p *program[T]) handle(ctx context.Context, r request, a *answer) (err error) {
	switch {
	case r.Put != nil:
		err = p.put(ctx, *r.Put)
	case r.Find != "":
		a.Found, err = p.byName.Count(p.n.Reader(ctx), kvtable.Query{Prefix: p.keyOf(r.Find)})
	case r.Check:
		a.Report, err = p.sessions.Check(ctx, p.n)
	}
	if err != nil {
		return err
	}
	poll := time.Tick(10 * time.Millisecond)
	for {
		if err := p.describe(ctx, a); err != nil || r.Await == "" || a.Done[r.Await] {
			return err
		}
		select {
		case <-poll:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (p *program[T]) put(ctx context.Context, s Session) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	var v T
	if err := json.Unmarshal(text, &v); err != nil {
		return err
	}
	return p.n.Transact(ctx, func(tx *kv.Tx) error { return p.sessions.Put(tx, v) })
}

// describe reads the migrations and then the expiries, as they are stored.
func (p *program[T]) describe(ctx context.Context, a *answer) error {
	l := format.Layout{Prefix: string(p.sessions.Prefix())}
	r := p.n.Reader(ctx, kv.Linearizable())
	migrations, err := l.ReadMigrations(r)
	if err != nil {
		return err
	}
	a.Done, a.Expiries = map[string]bool{}, map[int]time.Time{}
	for _, m := range migrations.Done {
		a.Done[m.Name] = migrations.IsDone(m.Name)
	}
	expiry, err := l.ReadExpiryState(r)
	if err != nil {
		return err
	}
	rank := format.RankOf(p.ExpiresVersion, p.Days > 0)
	a.Done[format.ExpiresName(rank)] = !expiry.Ranks.IsDue(rank)
	for v, err := range p.sessions.All(r, kvtable.Query{}) {
		if err != nil {
			return err
		}
		id := v.session().ID
		it, err := r.Lookup(l.Record(kvtable.K(id).String()))
		if err != nil {
			return err
		}
		a.Expiries[id] = it.ExpiresAt
	}
	return nil
}
