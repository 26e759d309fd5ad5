package kvtable_test

import (
	"context"
	"fmt"
	"log"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

type Account struct {
	ID   string
	Plan string // new in release 2
}

func accountID(a Account) kvtable.Key { return kvtable.K(a.ID) }

var accounts = kvtable.New("accounts", accountID)

var fillPlan = kvtable.NewMigration("fill-plan", accounts, func(tx *kv.Tx, a Account) error {
	if a.Plan != "" { // release 2 has written it already
		return nil
	}
	a.Plan = "free"
	return accounts.Put(tx, a)
})

// A backfill, through three releases.
func ExampleNewMigration() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	exitOn(err)
	defer n.Close()

	release1 := kvtable.New("accounts", accountID)
	exitOn(release1.Prepare(ctx, n))
	exitOn(n.Transact(ctx, func(tx *kv.Tx) error { return release1.Put(tx, Account{ID: "ann"}) }))

	exitOn(accounts.Prepare(ctx, n)) // release 2
	waitUntilDone(ctx, n, fillPlan)

	var accounts = kvtable.New("accounts", accountID,
		kvtable.Options[Account]{Requires: []string{"fill-plan"}})
	exitOn(accounts.Prepare(ctx, n))
	fmt.Println(accounts.Get(n.Reader(ctx), kvtable.K("ann")))
	// Output: {ann free} <nil>
}

type Client struct {
	ID     string
	Street string `json:",omitempty"` // moves to Address
}

type Address struct{ Client, Street string }

func clientID(c Client) kvtable.Key   { return kvtable.K(c.ID) }
func addressID(a Address) kvtable.Key { return kvtable.K(a.Client) }

var (
	clients   = kvtable.New("clients", clientID)
	addresses = kvtable.New("addresses", addressID)
	_         = kvtable.Refer(addresses, "client", clients, addressID, kvtable.Cascade)
)

var copyStreet = kvtable.NewMigration("copy-street", clients, func(tx *kv.Tx, c Client) error {
	return addresses.Put(tx, Address{c.ID, c.Street})
}, kvtable.Repeatable())

func saveClient(tx *kv.Tx, id, street string) error {
	if err := clients.Put(tx, Client{id, street}); err != nil {
		return err
	}
	return addresses.Put(tx, Address{id, street})
}

func streetOf(r kv.Reader, id string) (string, error) {
	done, err := copyStreet.Done(r)
	if err != nil {
		return "", err
	} else if done {
		a, err := addresses.Get(r, kvtable.K(id))
		return a.Street, err
	}
	c, err := clients.Get(r, kvtable.K(id))
	return c.Street, err
}

// The split of a table, through three releases.
func ExampleNewMigration_split() {
	ctx := context.Background()
	n, err := kv.Open(ctx, kv.Options{})
	exitOn(err)
	defer n.Close()

	release1 := kvtable.New("clients", clientID)
	exitOn(release1.Prepare(ctx, n))
	exitOn(n.Transact(ctx, func(tx *kv.Tx) error { return release1.Put(tx, Client{"ann", "Elm"}) }))

	exitOn(addresses.Prepare(ctx, n)) // release 2
	exitOn(clients.Prepare(ctx, n))
	exitOn(n.Transact(ctx, func(tx *kv.Tx) error { return saveClient(tx, "bob", "Oak") }))
	fmt.Println(streetOf(n.Reader(ctx), "ann"))
	waitUntilDone(ctx, n, copyStreet)

	var clients = kvtable.New("clients", clientID,
		kvtable.Options[Client]{Requires: []string{"copy-street"}})

	var clearStreet = kvtable.NewMigration("clear-street", clients, func(tx *kv.Tx, c Client) error {
		if c.Street == "" {
			return nil
		}
		c.Street = ""
		return clients.Put(tx, c)
	}, kvtable.Repeatable())
	exitOn(clients.Prepare(ctx, n))
	waitUntilDone(ctx, n, clearStreet)
	for c, err := range clients.All(n.Reader(ctx), kvtable.Query{}) {
		exitOn(err)
		street, err := streetOf(n.Reader(ctx), c.ID) // as release 2 would after a rollback
		fmt.Printf("%q %s %v\n", c, street, err)
	}
	// Output:
	// Elm <nil>
	// {"ann" ""} Elm <nil>
	// {"bob" ""} Oak <nil>
}

func waitUntilDone(ctx context.Context, n *kv.Node, m *kvtable.Migration) {
	for range time.Tick(time.Millisecond) {
		done, err := m.Done(n.Reader(ctx))
		if exitOn(err); done {
			return
		}
	}
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// docs/testing.md shows this test.
func TestFillPlanThroughADeploymentAndARollback(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		old := kvtable.New("accounts", accountID) // as the last release has declared it
		release := kv.Part(old)
		c := kvtest.NewHosts(t, 3, kvtest.WithHostOptions(func(_ int, o *kvhost.Options) {
			o.Parts = []kv.Part{release}
		}))
		err := c.Node(0).Transact(t.Context(), func(tx *kv.Tx) error {
			return old.Put(tx, Account{ID: "ann"})
		})
		if err != nil {
			t.Fatal(err)
		}
		deploy := func(next kv.Part, wantPlan string, hosts ...int) {
			t.Helper()
			release = next
			for _, i := range hosts {
				c.Restart(i)
			}
			time.Sleep(3 * time.Second) // of virtual time
			a, err := old.Get(c.Node(0).Reader(t.Context()), kvtable.K("ann"))
			if err != nil || a.Plan != wantPlan {
				t.Fatalf("got %+v and %v, want the plan %q", a, err, wantPlan)
			}
		}
		deploy(accounts, "", 0)        // a canary changes nothing
		deploy(accounts, "free", 1, 2) // the migration follows the last host
		deploy(old, "free", 0, 1, 2)   // the old release starts, and reads the records
	})
}
