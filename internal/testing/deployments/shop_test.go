//go:build heavy

package deployments

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	mainpackage "github.com/hessonite/kv/internal/program"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

// This file is the program that names_test.go deploys. A process takes one step on a lone host, and
// prints the name of its main package and what it has seen.

const shopVariable = "HESSONITE_TEST_SHOP"

// step is a declaration, with what its process does.
type step struct {
	Dir string

	Declares, Requires, Allows bool // the migration "bonus"
	Days, ExpiresVersion       int
	Schedule                   string

	Write   int    // the ID of a record, which the process inserts or changes
	Accepts bool   // it does what `kvctl migration accept` does
	Await   string // a migration's name and state, as the status has them
	Dead    int    // the dead letters that it waits for
}

var shopEpoch = time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)

// shop is the process of a step.
type shop struct {
	step
	n        *kv.Node
	accounts *kvtable.Table[Session]
	bills    *kvqueue.Queue[string]
	ran      chan string // the names of the schedules that run
}

func runShop(arg string) error {
	s := &shop{ran: make(chan string, 100)}
	if err := json.Unmarshal([]byte(arg), &s.step); err != nil {
		return err
	}
	fmt.Println(mainpackage.Name())
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	o := kvhost.Options{Dir: s.Dir, Log: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	h, err := kvhost.Start(ctx, o, s.declare()...)
	if errors.Is(err, kvtable.ErrSchema) {
		fmt.Println("the start is refused:", err)
		return nil
	}
	if err != nil {
		return err
	}
	s.n = h.Node()
	return errors.Join(s.act(ctx), h.Close())
}

func (s *shop) declare() []kv.Part {
	o := kvtable.Options[Session]{ExpiresVersion: s.ExpiresVersion}
	if s.Days > 0 {
		o.Expires = func(v Session) time.Time { return v.At.AddDate(0, 0, s.Days) }
	}
	if s.Requires {
		o.Requires = []string{"bonus"}
	}
	if s.Allows {
		o.Allows = []string{"bonus"}
	}
	s.accounts = kvtable.New("accounts", func(v Session) kvtable.Key { return kvtable.K(v.ID) }, o)
	if s.Declares {
		kvtable.NewMigration("bonus", s.accounts, func(tx *kv.Tx, v Session) error {
			v.Name += "+"
			return s.accounts.Put(tx, v)
		})
	}
	if s.Schedule == "" {
		return []kv.Part{s.accounts}
	}
	s.bills = kvqueue.New[string]("bills", kvqueue.Options{})
	bill := func(ctx context.Context, n *kv.Node, j *kvqueue.Job[string]) error {
		err := n.Transact(ctx, j.Done)
		s.ran <- j.Value
		return err
	}
	return []kv.Part{s.accounts, kvqueue.Worker(s.bills, 1, bill),
		kvqueue.Periodic(s.bills, s.Schedule, kvqueue.Schedule{Every: time.Second}, s.Schedule)}
}

func (s *shop) act(ctx context.Context) error {
	if s.Schedule != "" {
		return s.watchSchedules(ctx)
	}
	if s.Write > 0 {
		err := s.write(ctx)
		if errors.Is(err, kvtable.ErrSchema) {
			fmt.Println("the write is refused:", err)
			return nil
		}
		if err != nil {
			return err
		}
	}
	if s.Accepts {
		accept := admin.MigrationCommand{Verb: admin.AcceptMigration, Table: "accounts", Name: "bonus"}
		command := rawtable.MigrationCommand{MigrationCommand: accept, Node: s.n}
		if _, err := command.Run(ctx); err != nil {
			return err
		}
	}
	if s.Await != "" {
		if err := poll(ctx, s.hasAwaitedState); err != nil {
			return fmt.Errorf("waiting for %s: %w", s.Await, err)
		}
	}
	return s.printRecords(ctx)
}

// write inserts a record, or adds a letter to its name.
func (s *shop) write(ctx context.Context) error {
	return s.n.Transact(ctx, func(tx *kv.Tx) error {
		v, err := s.accounts.Get(tx, kvtable.K(s.Write))
		if errors.Is(err, kv.ErrNotFound) {
			return s.accounts.Insert(tx, Session{ID: s.Write, Name: "w", At: shopEpoch})
		}
		if err != nil {
			return err
		}
		v.Name += "w"
		return s.accounts.Put(tx, v)
	})
}

func poll(ctx context.Context, isReached func(context.Context) (bool, error)) error {
	tick := time.Tick(50 * time.Millisecond)
	for {
		reached, err := isReached(ctx)
		if err != nil || reached {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick:
		}
	}
}

func (s *shop) hasAwaitedState(ctx context.Context) (bool, error) {
	report, err := kvhttp.Survey(ctx, s.n)
	if err != nil {
		return false, err
	}
	for _, m := range report.Migrations {
		if strings.TrimSpace(m.Name+" "+m.State+" "+m.WaitsFor) == s.Await {
			return true, nil
		}
	}
	return false, nil
}

// printRecords prints each record's name, and for how many days it is kept.
func (s *shop) printRecords(ctx context.Context) error {
	r := s.n.Reader(ctx)
	l := format.Layout{Prefix: string(s.accounts.Prefix())}
	for v, err := range s.accounts.All(r, kvtable.Query{}) {
		if err != nil {
			return err
		}
		it, err := r.Lookup(l.Record(kvtable.K(v.ID).String()))
		if err != nil {
			return err
		}
		fmt.Print(" ", v.Name)
		if !it.ExpiresAt.IsZero() {
			fmt.Print(":", it.ExpiresAt.Sub(v.At).Hours()/24)
		}
	}
	return nil
}

// watchSchedules waits for two runs, and prints their names, the held schedules and the dead jobs.
func (s *shop) watchSchedules(ctx context.Context) error {
	var ran, held, dead []string
	for range 2 {
		select {
		case name := <-s.ran:
			ran = append(ran, name)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for p, err := range s.bills.Schedules(s.n.Reader(ctx)) {
		if err != nil {
			return err
		}
		if p.Held {
			held = append(held, p.Name)
		}
	}
	err := poll(ctx, func(ctx context.Context) (bool, error) {
		dead = nil
		for j, err := range s.bills.Dead(s.n.Reader(ctx), "") {
			if err != nil {
				return false, err
			}
			dead = append(dead, j.Value)
		}
		return len(dead) >= s.Dead, nil
	})
	fmt.Println("ran", slices.Compact(ran), "held", held, "dead", dead)
	return err
}
