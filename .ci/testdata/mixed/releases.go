// A service upgrades from the last release in the middle of its own deployments: one migration is
// half done, one is outdated, an ExpiresVersion is due, and a second service lacks a required name.
// The variable RELEASE chooses the declarations, and each release is an executable of its own.

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtable"
)

func init() {
	story("deployments", upgradeCluster)
	story("deployments-alone", upgradeLoneHost)
	addEarlier := addParts // periodic.go, which comes first by its name, has set it
	addParts = func(o *kvhost.Options) {
		addEarlier(o)
		addShop(o)
	}
	orders["admit-operator"] = admitOperator
	for name, do := range map[string]func(context.Context, *kv.Node, string) (any, error){
		"seed": seed, "go-on": goOn, "blank": blank, "migration": awaitMigration, "tally": tally,
	} {
		orders[name] = func(ctx context.Context, h *kvhost.Host, arg string) (any, error) {
			return do(ctx, h.Node(), arg)
		}
	}
}

// The releases of the shop, and its release2 service.
const (
	release1 = "1"      // has no migration
	release2 = "2"      // declares fill and copy
	release3 = "3"      // requires copy, declares bonus and fill, and shortens the accounts' expiry
	release4 = "4"      // requires all three
	reporter = "report" // lacks the name copy, and the Expires of the accounts
)

// The results of the order tally.
const (
	unpaid  = "300 x 30 days"
	paid    = "300 x+ 30 days"
	shorter = "300 x+ 10 days"
)

func upgradeCluster(s *site) {
	program := s.release(old, release1)
	s.found(program, program, program)
	s.do("a", "seed")
	roll := func(program, release string) {
		for _, id := range peerIDs {
			s.replace(id, s.release(program, release))
		}
	}
	roll(old, release2)
	s.do("a", "migration fill done", "migration copy done")
	roll(old, release3)
	s.do("a", "migration bonus failing")
	half := s.halfPaid("a")
	s.replace("c", s.release(old, release1))
	s.do("c", "blank users")
	s.replace("c", s.release(old, release3))
	s.do("a", "migration fill outdated")
	s.report(worker, old)

	// Whatever runs can restart, with either release of Hessonite. The tool is upgraded first.
	s.report(worker, today)
	roll(today, release3)
	s.report(worker, old)
	s.replace("b", s.release(old, release3))
	s.replace("a", s.release(today, release3))
	s.replace("b", s.release(today, release3))
	s.report(worker, today)
	s.expect("a", "tally accounts", half)

	s.do("a", "go-on", "migration bonus done", "migration fill waiting level",
		"migration Expires.1 waiting level")
	s.expect("a", "tally accounts", paid)

	s.raise()
	s.do("a", "migration Expires.1 done", "migration fill waiting decision")
	s.replace("c", s.release(today, release3))
	s.report(worker, today)
	s.decide("a", "repeat", "users", "fill")
	s.do("a", "migration fill done")
	s.expect("a", "tally users", "10 x+")

	roll(today, release4)
	s.report(worker, today)
	s.expect("a", "tally accounts", shorter)
	s.expect("a", "tally notes", "1 x, 9 x+")
	s.stop("c")
	s.start("c", s.release(today, release1))
	s.fails("c", "ready", "does not name it")
}

// upgradeLoneHost has a rollback that also outdates the required migration. The last release then
// refuses to start release 3.
func upgradeLoneHost(s *site) {
	const id = "shop"
	s.peers = nil
	s.restart(id, s.release(old, release1))
	s.do(id, "seed")
	s.restart(id, s.release(old, release2))
	s.do(id, "migration fill done", "migration copy done")
	s.restart(id, s.release(old, release3))
	s.do(id, "migration bonus failing")
	half := s.halfPaid(id)
	s.restart(id, s.release(old, release1))
	s.do(id, "blank users", "blank notes")
	s.report(id, old)

	s.report(id, today)
	s.restart(id, s.release(today, release3))
	s.do(id, "risen", "migration copy waiting decision")
	s.restart(id, s.release(today, release3))
	s.expect(id, "tally accounts", half)
	s.do(id, "go-on", "migration bonus done", "migration Expires.1 done",
		"migration fill waiting decision")
	s.report(id, today)
	s.restart(id, s.release(today, release3))
	s.decide(id, "accept", "notes", "copy")
	s.decide(id, "repeat", "users", "fill")
	s.do(id, "migration fill done")

	s.restart(id, s.release(today, release4))
	s.expect(id, "tally accounts", shorter)
	s.expect(id, "tally users", "10 x+")
	s.expect(id, "tally notes", "1 x, 9 x+")
	s.report(id, today)
}

// release returns the executable of a release, and makes the next process declare that. The last
// release of Hessonite tells programs apart by their file names, and releases by their hashes.
func (s *site) release(program, release string) string {
	s.env = []string{"RELEASE=" + release}
	name := "shop"
	if release == reporter {
		name = reporter
	} else if program == today {
		name = "shop-1." + release
	}
	path := filepath.Join(s.dir, program+"-"+release, name)
	if _, err := os.Stat(path); err != nil {
		content, err := os.ReadFile(pathOf(program))
		must(err)
		must(os.MkdirAll(filepath.Dir(path), 0o700))
		must(os.WriteFile(path, append(content, release...), 0o700))
	}
	relative, err := filepath.Rel(pathOf("."), path)
	must(err)
	return relative
}

// restart replaces a process if there is one, and waits until the new one is ready.
func (s *site) restart(id, program string) {
	if _, runs := s.processes[id]; runs {
		s.stop(id)
	}
	s.start(id, program)
	s.do(id, "ready")
}

// report restarts the second service. It can write the notes, and can only read the accounts.
func (s *site) report(id, program string) {
	s.restart(id, s.release(program, reporter))
	s.do(id, "blank notes")
	s.fails(id, "blank accounts", "Options.Expires")
}

// halfPaid checks that the migration bonus has passed only some accounts, and returns their tally.
func (s *site) halfPaid(id string) string {
	got := s.ask(id, "tally accounts")
	if got == unpaid || !strings.Contains(got, "x 30 days") || strings.Contains(got, "10 days") {
		log.Panicf("got the accounts %s, want some with the bonus and some without", got)
	}
	return got
}

// decide runs a command of `kvctl migration`.
func (s *site) decide(id, verb, table, migration string) {
	addr := s.ask(id, "admit-operator")
	cmd := s.command(kvctl, "-addr", addr, "migration", verb, "-yes", table, migration)
	cmd.Env = append(cmd.Env, "KVCTL_TOKEN="+operatorToken)
	out, err := cmd.CombinedOutput()
	log.Printf("kvctl: %s", out)
	must(err)
}

const operatorToken = "the-token-of-the-operator"

// admitOperator serves the admin commands, and answers with the address.
func admitOperator(_ context.Context, h *kvhost.Host, _ string) (any, error) {
	l := listen()
	go func() { must(http.Serve(l, h.Admin(kvhttp.AdminOptions{Token: operatorToken}))) }()
	return l.Addr(), nil
}

// row is a record of the shop. Each migration adds a plus to its Plan.
type row struct {
	ID    int
	Plan  string
	At    time.Time
	Edits int
}

// shopTables has the tables of this process by their names.
var shopTables = map[string]*kvtable.Table[row]{}

// holdKey makes the migration bonus fail in the middle of the accounts.
var holdKey = []byte("hold")

const shopAccounts = 300

func addShop(o *kvhost.Options) {
	release := os.Getenv("RELEASE")
	if release == "" {
		return
	}
	if len(o.Peers) == 0 {
		*o = kvhost.Options{Dir: o.Dir, Log: o.Log}
	}
	keptFor := func(days int) func(row) time.Time {
		return func(r row) time.Time { return r.At.AddDate(0, 0, days) }
	}
	var accounts, users, notes kvtable.Options[row]
	switch release {
	case release1, release2:
		accounts.Expires = keptFor(30)
	case release3, release4:
		accounts.Expires = keptFor(10)
		accounts.ExpiresVersion = 1
		notes.Requires = []string{"copy"}
	case reporter:
		accounts.Allows = []string{"bonus"}
	}
	if release == release4 {
		accounts.Requires = []string{"bonus"}
		users.Requires = []string{"fill"}
	}
	add := func(name string, options kvtable.Options[row]) {
		shopTables[name] = kvtable.New(name, func(r row) key { return k(r.ID) }, options)
		o.Parts = append(o.Parts, shopTables[name])
	}
	add("accounts", accounts)
	add("notes", notes)
	if release != reporter {
		add("users", users)
	}
	if release == release3 {
		kvtable.NewMigration("bonus", shopTables["accounts"], payBonus)
	}
	if release == release2 || release == release3 {
		kvtable.NewMigration("fill", shopTables["users"], fillIn(shopTables["users"]))
	}
	if release == release2 {
		kvtable.NewMigration("copy", shopTables["notes"], fillIn(shopTables["notes"]))
	}
}

// payBonus would do harm if it got an account twice.
func payBonus(tx *kv.Tx, r row) error {
	if r.ID == shopAccounts/2 {
		_, err := tx.Get(holdKey)
		if !errors.Is(err, kv.ErrNotFound) {
			return errors.Join(err, errors.New("the migration is held"))
		}
	}
	r.Plan += "+"
	return shopTables["accounts"].Put(tx, r)
}

func fillIn(t *kvtable.Table[row]) func(*kv.Tx, row) error {
	return func(tx *kv.Tx, r row) error {
		r.Plan = "x+"
		return t.Put(tx, r)
	}
}

func seed(ctx context.Context, n *kv.Node, _ string) (any, error) {
	at := time.Now().UTC().Truncate(time.Second)
	return nil, n.Transact(ctx, func(tx *kv.Tx) error {
		tx.Set(holdKey, nil)
		for name, count := range map[string]int{"accounts": shopAccounts, "users": 10, "notes": 10} {
			for i := range count {
				if err := shopTables[name].Insert(tx, row{ID: i, Plan: "x", At: at}); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func goOn(ctx context.Context, n *kv.Node, _ string) (any, error) {
	return nil, n.Delete(ctx, holdKey)
}

// blank changes a table's first record as a program from before its migration would.
func blank(ctx context.Context, n *kv.Node, table string) (any, error) {
	return nil, n.Transact(ctx, func(tx *kv.Tx) error {
		_, err := shopTables[table].Update(tx, k(0), func(r *row) error {
			r.Plan = "x"
			r.Edits++
			return nil
		})
		return err
	})
}

// awaitMigration waits until the status has a migration's name, its state, and what it waits for.
func awaitMigration(ctx context.Context, n *kv.Node, want string) (any, error) {
	var got []string
	for ; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
		report, err := kvhttp.Survey(ctx, n)
		if err != nil {
			continue
		}
		got = nil
		for _, m := range report.Migrations {
			got = append(got, strings.TrimSpace(m.Name+" "+m.State+" "+m.WaitsFor))
		}
		if slices.Contains(got, want) {
			return nil, nil
		}
	}
	return nil, fmt.Errorf("the status has %q", got)
}

// tally counts the records of a table by their plans, and by the days for which they are kept.
func tally(ctx context.Context, n *kv.Node, table string) (any, error) {
	r := n.Reader(ctx, kv.Linearizable())
	counts := map[string]int{}
	var kinds []string
	for v, err := range shopTables[table].All(r, kvtable.Query{}) {
		if err != nil {
			return nil, err
		}
		it, err := r.Lookup(fmt.Appendf(shopTables[table].Prefix(), "r/%s", k(v.ID)))
		if err != nil {
			return nil, err
		}
		kind := v.Plan
		if !it.ExpiresAt.IsZero() {
			kind += fmt.Sprint(" ", it.ExpiresAt.Sub(v.At).Hours()/24, " days")
		}
		if counts[kind] == 0 {
			kinds = append(kinds, kind)
		}
		counts[kind]++
	}
	for i, kind := range kinds {
		kinds[i] = strconv.Itoa(counts[kind]) + " " + kind
	}
	return strings.Join(kinds, ", "), nil
}
