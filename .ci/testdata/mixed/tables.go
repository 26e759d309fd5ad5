// Both releases share tables, in one cluster of several groups.

package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
)

func init() {
	story("tables", shareTables)
	// Such an order gets the name of a table.
	for name, do := range map[string]func(context.Context, *kv.Node, accounts) (any, error){
		"fill": fill, "spread": spread, "transfer": transfers, "follow": follow, "verify": verify,
		"check": check, "add-sums": addSums, "drop-sums": dropSums,
	} {
		orders[name] = func(ctx context.Context, h *kvhost.Host, table string) (any, error) {
			return do(ctx, h.Node(), declare(table))
		}
	}
	orders["page"] = page
}

// The hosts that get orders. The third one runs the last release too.
const oldHost, newHost = "a", "b"

func shareTables(s *site) {
	s.env = []string{"SPREAD=1"}
	s.found(old, today, old)
	s.do(oldHost, "fill shared", "spread shared")
	s.writeTogether("shared")
	s.do(newHost, "fill partitioned")
	s.writeTogether("partitioned")

	s.do(newHost, "fill summed")
	untouched := s.ask(newHost, "verify summed")
	s.expect(oldHost, "verify summed", untouched)
	for _, id := range []string{newHost, oldHost, newHost} {
		s.do(id, "add-sums summed")
	}
	s.expect(newHost, "verify summed", untouched)
	s.do(newHost, "drop-sums summed")
	s.writeTogether("summed")

	// Each goes on from the other's cursor.
	cursor := ""
	for i, id := range []string{oldHost, newHost, oldHost} {
		var first string
		first, cursor, _ = strings.Cut(s.ask(id, "page "+cursor), " ")
		if want := strconv.Itoa(i * tenantCount); first != want {
			log.Panicf("page %d begins with %s, want %s", i+1, first, want)
		}
	}
}

// writeTogether lets both programs write a table at once. Both must then find each transfer in it.
func (s *site) writeTogether(table string) {
	s.do(oldHost, "transfer "+table)
	s.do(newHost, "transfer "+table, "follow "+table)
	for _, id := range []string{oldHost, newHost} {
		if got := s.ask(id, "verify "+table); strings.HasPrefix(got, `"`) || got == "" {
			log.Panicf("wrong under writes, on %s: %s", id, got)
		}
	}
	made := s.number(oldHost, "unload") + s.number(newHost, "unload")
	found := s.ask(oldHost, "verify "+table)
	if !strings.HasPrefix(found, fmt.Sprint(made, " ")) {
		log.Panicf("the table shows %s, want %d transfers", found, made)
	}
	s.expect(newHost, "verify "+table, found)
	s.do(newHost, "check "+table)
}

const accountCount, tenantCount, opening = 120, 6, 1000

type key = kvtable.Key

var k = kvtable.K

// account is a record as both programs know it.
type account struct {
	Tenant, ID, Balance int
	Email               string
	Moves               int // the transfers that have changed it
}

func idOf(i int) key { return k(i%tenantCount, i) }

func newAccount(i int) account {
	return account{Tenant: i % tenantCount, ID: i, Balance: opening, Email: fmt.Sprint(i, "@x")}
}

type accounts struct {
	*kvtable.Table[account]
	byEmail, byBalance *kvtable.Index[account]
}

// declare gives today's host an index that the others lack, so that they have to leave marks.
func declare(name string) accounts {
	t := kvtable.New(name, func(a account) key { return k(a.Tenant, a.ID) },
		kvtable.Options[account]{Partitioned: name == "partitioned"})
	if name == "shared" && self == newHost {
		t.Index("moves", func(a account) key { return k(a.Moves) })
	}
	return accounts{t, t.Unique("email", func(a account) key { return k(a.Email) }),
		t.Index("balance", func(a account) key { return k(a.Tenant, a.Balance) })}
}

func fill(ctx context.Context, n *kv.Node, t accounts) (any, error) {
	if err := t.Prepare(ctx, n); err != nil {
		return nil, err
	}
	return nil, n.Transact(ctx, func(tx *kv.Tx) (err error) {
		for i := 0; i < accountCount && err == nil; i++ {
			err = t.Insert(tx, newAccount(i))
		}
		return err
	})
}

// spread waits until each host leads a group.
func spread(ctx context.Context, n *kv.Node, _ accounts) (any, error) {
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		leaders := map[string]bool{}
		for _, g := range n.View().Groups {
			if len(g.InSync()) == 3 {
				leaders[g.Primary.Node.Host()] = true
			}
		}
		if len(leaders) == 3 {
			return nil, nil
		}
	}
	return nil, ctx.Err()
}

// transfers starts a load.
func transfers(ctx context.Context, n *kv.Node, t accounts) (any, error) {
	if err := t.Prepare(ctx, n); err != nil {
		return nil, err
	}
	return nil, repeat(func(ctx context.Context) error { return transfer(ctx, n, t) })
}

// transfer changes the keys of two records in both indexes. They swap their e-mail addresses.
func transfer(ctx context.Context, n *kv.Node, t accounts) error {
	i := rand.N(accountCount)
	j, amount := (i+1+rand.N(accountCount-1))%accountCount, 1+rand.N(9)
	return n.Transact(ctx, func(tx *kv.Tx) error {
		a, errA := t.Get(tx, idOf(i))
		b, errB := t.Get(tx, idOf(j))
		if err := errors.Join(errA, errB); err != nil {
			return err
		}
		between := a
		between.Email = "none"
		a.Balance -= amount
		b.Balance += amount
		a.Moves++
		b.Moves++
		a.Email, b.Email = b.Email, a.Email
		// Plain keys in all groups count the transfers, for readers to compare.
		for _, counter := range counters() {
			tx.Add(counter, 1)
		}
		return errors.Join(t.Put(tx, between), t.Put(tx, b), t.Put(tx, a))
	})
}

func counters() (keys [][]byte) {
	for i := range 12 {
		keys = append(keys, fmt.Append(nil, "counter/", i))
	}
	return keys
}

// verify compares the records with their indexes in a snapshot. It answers with the number of
// transfers that they show, and a digest of them.
func verify(ctx context.Context, n *kv.Node, t accounts) (answer any, _ error) {
	err := n.Snapshot(ctx, t.Prefix(), func(tx *kv.ReadTx) error {
		digest := sha256.New()
		var count, total, moves int
		for a, err := range t.byBalance.All(tx, kvtable.Query{}) {
			if err != nil {
				return err
			}
			byID, errID := t.Get(tx, idOf(a.ID))
			byEmail, errEmail := t.byEmail.Get(tx, k(a.Email))
			if byID != a || byEmail != a {
				return fmt.Errorf("got %v, %v by ID and %v, %v by e-mail, want %v",
					byID, errID, byEmail, errEmail, a)
			}
			count++
			total += a.Balance
			moves += a.Moves
			fmt.Fprint(digest, a)
		}
		if count != accountCount || total != accountCount*opening {
			return fmt.Errorf("got %d accounts with %d, want %d with %d",
				count, total, accountCount, accountCount*opening)
		}
		answer = fmt.Sprintf("%d %x", moves/2, digest.Sum(nil))
		return nil
	})
	return answer, err
}

// follow reads the counters in turn, until it has seen 100 further transfers. Each transfer raises
// all of them, so no read may find less than the one before it, whichever release answers.
func follow(ctx context.Context, n *kv.Node, _ accounts) (any, error) {
	r := n.Reader(ctx)
	var first, last int
	for first == 0 || last < first+100 {
		for _, counter := range counters() {
			value, err := r.Get(counter)
			got, _ := strconv.Atoi(string(value))
			if err != nil || got < last {
				return nil, fmt.Errorf("%s: got %d, %v, want at least %d", counter, got, err, last)
			}
			last = got
			if first == 0 {
				first = got
			}
		}
	}
	return nil, nil
}

func check(ctx context.Context, n *kv.Node, t accounts) (any, error) {
	report, err := t.Check(ctx, n)
	if err == nil && report != (kvtable.Report{Records: accountCount}) {
		err = fmt.Errorf("got %+v, want %d records and no repair", report, accountCount)
	}
	return nil, err
}

// addSums also checks the sums, and may be called again.
func addSums(ctx context.Context, n *kv.Node, t accounts) (any, error) {
	one := t.Sum("total", func(a account) (key, int64) { return k(a.Tenant), int64(a.Balance) })
	multi := t.MultiSum("totals", func(a account) ([]key, int64) {
		return []key{k(a.Tenant), k(-1)}, int64(a.Balance)
	})
	if err := t.Prepare(ctx, n); err != nil {
		return nil, err
	}
	const each = accountCount / tenantCount
	want := kvtable.Total{Key: k(0), Count: each, Sum: each * opening}
	for _, sum := range []*kvtable.Sum[account]{one, multi} {
		if got, err := sum.Get(n.Reader(ctx), k(0)); err != nil || got != want {
			return nil, fmt.Errorf("got %v, %v, want %v", got, err, want)
		}
	}
	return nil, nil
}

func dropSums(ctx context.Context, n *kv.Node, t accounts) (any, error) {
	return nil, errors.Join(t.DropIndex(ctx, n, "total"), t.DropIndex(ctx, n, "totals"))
}

// page answers with the ID of the first tenant's next account, and the cursor behind it.
func page(ctx context.Context, h *kvhost.Host, after string) (any, error) {
	query := kvtable.Query{Prefix: k(0), Limit: 1, After: after}
	p, err := declare("partitioned").List(h.Node().Reader(ctx), query)
	if err != nil || len(p.Items) != 1 {
		return p.Items, err
	}
	return fmt.Sprint(p.Items[0].ID, " ", p.Next), nil
}
