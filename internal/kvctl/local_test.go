//go:build heavy && unix

package kvctl

import (
	"context"
	"errors"
	"flag"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testport"
	"github.com/hessonite/kv/kvhost"
)

// These tests reach hosts through their sockets, which exist only in real time.

// localDesk has no token, and an environment that names another cluster, which it cannot reach.
func localDesk(t *testing.T) *desk {
	d := newDesk(t)
	d.env = map[string]string{"KVCTL_ADDR": "http://elsewhere"}
	t.Chdir(t.TempDir())
	return d
}

func (d *desk) startLocalHost(o kvhost.Options, parts ...kv.Part) *kvhost.Host {
	d.Helper()
	o.Log = slog.New(slog.DiscardHandler)
	h, err := kvhost.Start(d.Context(), o, parts...)
	d.must(err)
	d.Cleanup(func() { d.must(h.Close()) })
	return h
}

func TestEveryOnlineCommandTakesDir(t *testing.T) {
	for _, cmd := range commands() {
		f, _ := cmd.Flags(&console.Console{})
		if cmd.Online && f.Lookup("dir") == nil {
			t.Errorf("%s has no -dir", cmd.Name)
		}
		var help strings.Builder
		explain(&help, cmd)
		f.VisitAll(func(one *flag.Flag) {
			if one.Name == "dir" && strings.Count(help.String(), "\n  -dir DIR") != 1 {
				t.Errorf("the help of %s does not explain -dir once:\n%s", cmd.Name, &help)
			}
		})
	}
}

func TestDirReachesALoneHost(t *testing.T) {
	testkit.RealTime(t)
	d := localDesk(t)
	table := requiringBonus()
	h := d.startLocalHost(kvhost.Options{Dir: "data"}, table)
	d.must(h.Node().Transact(t.Context(), func(tx *kv.Tx) error {
		return errors.Join(table.Put(tx, balance{1, 10}), table.Put(tx, balance{2, 20}))
	}))

	d.kvctl("-dir data status -wait healthy", 0, "n1")
	d.kvctl("tables -dir data", 0, "balances")
	d.kvctl("queues -dir data", 0)
	d.kvctl("set -dir data greeting hello", 0)
	d.prints("get -dir data greeting", "hello\n")
	d.write("new.json", `{"ID":1,"Cents":11}`)
	d.kvctl("record edit -dir data -yes -file new.json balances 1", 0)
	d.kvctl("record delete -dir data -yes balances 2", 0)
	d.kvctl("record get -dir data balances 1", 0, "11")
	d.kvctl("migration unfence -dir data -yes balances bonus", 1, "a program that requires")
	d.kvctl("status -dir data -addr a:1", 2, "only one of")
	d.kvctl("migration unfence -dir nowhere -addr a:1 balances bonus", 2, "only one of")
	d.kvctl("tables -dir nowhere", 1, "no such file")

	// A restore takes its -dir as the target, and never talks to a host that runs there.
	d.kvctl("backup -dir data monday", 0, "monday is complete")
	d.kvctl("restore -standalone -dir data -yes monday", 1)
	d.kvctl("restore -standalone -dir restored -yes monday", 0)
	d.prints("get -dir restored greeting", "hello\n")

	d.must(h.Close())
	d.kvctl("record get -dir data balances 1", 0, "11")
	d.kvctl("record get -dir data balances 2", 4)
	for _, line := range []string{"record edit -yes -file new.json balances 1",
		"record delete -yes balances 1", "set greeting bye", "queues"} {
		d.kvctl(line+" -dir data", 1, "start the service")
	}
	d.kvctl("migration unfence -dir data -yes balances bonus", 0, "Unfenced")

	d.startLocalHost(kvhost.Options{Dir: "data", NoSocket: true})
	d.kvctl("get -dir data greeting", 1, "is in use", "-addr")
	d.kvctl("set -dir data greeting bye", 1, "Options.NoSocket")
}

func TestDirReachesAWholeCluster(t *testing.T) {
	testkit.RealTime(t)
	d := localDesk(t)
	ids := []string{"n1", "n2", "n3"}
	var peers []string
	for _, id := range ids {
		peers = append(peers, id+"="+testport.Addr(t))
	}
	var hosts []*kvhost.Host
	for _, id := range ids {
		h, err := kvhost.Open(t.Context(), kvhost.Options{Cluster: "shop", ID: id, Dir: id, Peers: peers})
		d.must(err)
		t.Cleanup(func() { d.must(h.Close()) })
		hosts = append(hosts, h)
	}
	for _, h := range hosts {
		d.must(h.Ready(t.Context()))
	}
	for _, id := range ids {
		d.kvctl("set -dir "+id+" from-"+id+" x", 0)
		d.kvctl("backup -dir "+id+" backup-"+id, 0, "is complete")
		if _, err := os.Stat(filepath.Join(id, "run", "host.sock")); err == nil {
			t.Errorf("%s has Peers, and accepts client hosts without its secret", id)
		}
	}
	d.kvctl("status -dir n2", 0, "n1", "n2", "n3")
	d.prints("count -backup backup-n3 from-", "3\n")
	d.kvctl("handover -dir n1 n2", 1, "run kvctl on its host")
}

// An operator may leave the question open for any time.
func TestAQuestionOfKvctlHoldsUpNoStart(t *testing.T) {
	testkit.RealTime(t)
	d := localDesk(t)
	d.must(d.startLocalHost(kvhost.Options{Dir: "data"}, requiringBonus()).Close())
	runService := meanwhile(func() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		h, err := kvhost.Start(ctx, kvhost.Options{Dir: "data"}, requiringBonus())
		if err == nil {
			err = h.Close()
		}
		if err != nil {
			t.Error(err)
		}
	})
	answer := io.MultiReader(runService, strings.NewReader("yes\n"))
	d.typing(answer, "migration unfence -dir data balances bonus", 0, "Unfenced")
	d.startLocalHost(kvhost.Options{Dir: "data"}, balances()) // the fence would refuse this release
}
