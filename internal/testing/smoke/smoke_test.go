package smoke

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

const (
	clusterName = "smoke"
	// hostVariable tells a process that it is one of the hosts, and holds its place.
	hostVariable = "HESSONITE_SMOKE_HOST"
)

type place struct {
	ID, Dir string
	Peers   []string
}

type order struct {
	ID       int
	Invoiced bool
}

var (
	orders   = kvtable.New("orders", func(o order) kvtable.Key { return kvtable.K(o.ID) })
	invoices = kvqueue.New[int]("invoices", kvqueue.Options{})
)

func invoice(ctx context.Context, n *kv.Node, job *kvqueue.Job[int]) error {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		o, err := orders.Get(tx, kvtable.K(job.Value))
		if err != nil {
			return err
		}
		o.Invoiced = true
		return orders.Put(tx, o)
	})
}

func TestMain(m *testing.M) {
	arg := os.Getenv(hostVariable)
	if arg == "" {
		os.Exit(m.Run())
	}
	if err := runHost(arg); err != nil {
		log.Fatal(err)
	}
}

// runHost serves until its input ends, and so never outlives the test.
func runHost(arg string) error {
	var p place
	if err := json.Unmarshal([]byte(arg), &p); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	o := kvhost.Options{Cluster: clusterName, ID: p.ID, Dir: p.Dir, Peers: p.Peers}
	h, err := kvhost.Start(ctx, o, orders)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, os.Stdin)
	return errors.Join(err, h.Close())
}

// startHosts starts three processes, and returns them by their IDs.
func startHosts(t *testing.T) (hosts map[string]*exec.Cmd, peers []string) {
	ids := []string{"a", "b", "c"}
	for _, id := range ids {
		peers = append(peers, id+"="+testport.Addr(t))
	}
	hosts = map[string]*exec.Cmd{}
	for _, id := range ids {
		cmd := testkit.SelfCommand(t, hostVariable, place{id, t.TempDir(), peers})
		_, err := cmd.StdinPipe()
		testkit.Must(t, err)
		testkit.Must(t, cmd.Start())
		t.Cleanup(func() {
			_ = cmd.Process.Kill() // the test may have killed it already
			_ = cmd.Wait()
		})
		hosts[id] = cmd
	}
	return hosts, peers
}

// eventually calls try until it succeeds. On a busy machine, any single call may outlast a lease.
func eventually(ctx context.Context, t *testing.T, what string, try func() error) {
	t.Helper()
	for {
		err := try()
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("%s: %v", what, err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func placeOrder(ctx context.Context, n *kv.Node, id int) error {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		if err := orders.Put(tx, order{ID: id}); err != nil {
			return err
		}
		return invoices.Put(tx, id)
	})
}

// inSyncPrimary returns the ID of the primary, if both replicas are in sync with it.
func inSyncPrimary(n *kv.Node) (string, error) {
	for _, g := range n.View().Groups {
		if len(g.InSync()) == 3 {
			return string(g.Primary.Node), nil
		}
	}
	return "", errors.New("no group has three members in sync")
}

func TestOrdersAndJobsSurviveTheDeathOfThePrimary(t *testing.T) {
	const before, after = 20, 20
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	hosts, peers := startHosts(t)
	client, err := kvhost.Start(ctx, kvhost.Options{Cluster: clusterName, Peers: peers},
		orders, kvqueue.Worker(invoices, 4, invoice))
	testkit.Must(t, err)
	defer client.Close()
	n := client.Node()

	for id := range before {
		eventually(ctx, t, "place an order", func() error { return placeOrder(ctx, n, id) })
	}
	var primary string
	eventually(ctx, t, "find the primary", func() (err error) {
		primary, err = inSyncPrimary(n)
		return err
	})
	testkit.Must(t, hosts[primary].Process.Kill())
	for id := before; id < before+after; id++ {
		eventually(ctx, t, "place an order", func() error { return placeOrder(ctx, n, id) })
	}

	for id := range before + after {
		eventually(ctx, t, "wait for an invoice", func() error {
			o, err := orders.Get(n.Reader(ctx), kvtable.K(id))
			if errors.Is(err, kv.ErrNotFound) {
				t.Fatalf("order %d was acknowledged, and is lost", id)
			}
			if err == nil && !o.Invoiced {
				return errors.New("the job has not run")
			}
			return err
		})
	}
}
