//go:build heavy

package kvctl

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/keypart"
	"github.com/hessonite/kv/kvqueue"
)

// Order 42 and the login "acme" may be another tenant's.
func TestAllCommandsAgreeOnWhatBelongsToATenant(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		write := func(data string) {
			for _, key := range []string{"logins/r/acme#", "users/r/{acme#}ann#",
				"users/r/{zeta#}bob#", "users/r/{!b42#}eve#", "orders/r/{!b42#}",
				string(keypart.Append([]byte("debts/r/"), int64(-42)))} {
				d.must(n.Set(d.Context(), []byte("kvtable/"+key), []byte("2 0 $ "+data)))
			}
		}
		write(`{"A":1}`)
		d.kvctl("backup monday", 0)
		write(`{"A":2}`)
		before := d.results("export")
		for tenant, flags := range map[string]string{"acme": "ID: -table logins -table users",
			"42": "ID: -table orders -table users", "-42": "ID: -table debts"} {
			for _, command := range []string{"export -records -out out", "rewind -yes monday",
				"export -records -out out -backup monday", "rewind -dry-run monday"} {
				d.kvctl(command+" -tenant="+tenant, 2, "nothing was written", flags)
			}
		}
		d.prints("export", before)
		d.glob("out*", 0)

		for dir, flags := range map[string]string{"a": "-tenant zeta", "b": "-tenant 42 -table users",
			"c": "-tenant acme -table users"} {
			d.kvctl("export -records -out "+dir+" "+flags, 0)
			d.hasLines(dir, "users.jsonl:1")
			d.kvctl("rewind -yes monday "+flags, 0, "Written: 1 ")
		}
		d.prints(`count -contains "A":2`, "3\n")
	})
}

func TestARewindSparesAMatchThatAppearsAfterItsPlan(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		users, _ := d.payroll(n, "users", true)
		d.hire(n, users, "acme", 1)
		d.kvctl("backup monday", 0)
		d.hire(n, users, "acme", 2)
		logins := d.staff(n, "logins")
		d.typing(yesAfter(func() { d.hire(n, logins, "acme", 1) }), "rewind -tenant acme monday", 0,
			"Deleted: 1")
		d.prints("count kvtable/logins/r/", "1\n")
	})
}

func TestARewindBeginsSchedulesAnew(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		bills := kvqueue.New[string]("bills", kvqueue.Options{})
		hourly, daily := kvqueue.Schedule{Every: time.Hour}, kvqueue.Schedule{Cron: "@daily"}
		repeat := func(name string, s kvqueue.Schedule, lane any) {
			d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
				return bills.RepeatTx(tx, name, s, "for "+name, kvqueue.Lane(lane))
			}))
		}
		going := func(want ...string) {
			d.Helper()
			var got []string
			for s, err := range bills.Schedules(n.Reader(d.Context())) {
				d.must(err)
				got = append(got, s.Name)
				if s.Value != "for "+s.Name || !s.Period.After(time.Now()) {
					d.Errorf("got %+v, want its value and a period to come", s)
				}
			}
			if !slices.Equal(got, want) {
				d.Fatalf("got the schedules %q, want %q", got, want)
			}
		}
		users, _ := d.payroll(n, "users", true)
		d.hire(n, users, "acme", 1)
		repeat("bill", kvqueue.Schedule{Every: time.Minute}, "acme")
		repeat("changed", daily, "acme")
		repeat("foreign", daily, "acme2")
		repeat("numbered", daily, 42)
		d.kvctl("backup monday", 0)
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
			return errors.Join(bills.StopRepeatingTx(tx, "bill", kvqueue.Lane("acme")),
				bills.StopRepeatingTx(tx, "foreign", kvqueue.Lane("acme2")),
				bills.StopRepeatingTx(tx, "numbered", kvqueue.Lane(42)))
		}))
		repeat("changed", hourly, "acme")
		time.Sleep(90 * time.Second)

		d.kvctl("rewind -tenant acme monday", 1, "next period: 1.",
			"bill of acme, in queue bills: every 1m0s")
		d.kvctl("rewind -yes -tenant acme -table users monday", 4,
			"-prefix 'kvqueue/bills/p/{acme#}bill#'")
		d.kvctl("rewind -yes -tenant 42 monday", 4, "-prefix 'kvqueue/bills/c/{!b42#}numbered#'")
		going("changed")
		d.kvctl("rewind -yes -tenant acme monday", 0, "Schedules begun anew: 1")
		going("bill", "changed")
		d.kvctl("rewind -tenant acme monday", 0)
		d.kvctl("rewind -yes -tenant 42 -prefix kvqueue/bills/c/{!b42#}numbered# monday", 0)
		going("numbered", "bill", "changed")
	})
}

func TestARewindNamesTheKeysWithATenantsTag(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		users, _ := d.payroll(n, "users", true)
		d.hire(n, users, "acme", 1)
		d.set(n, "{acme}balance")
		d.kvctl("backup monday", 0)
		d.set(n, "{acme2}balance")
		d.kvctl("rewind -tenant acme monday", 0)
		d.must(n.Delete(d.Context(), []byte("{acme}balance")))
		d.hire(n, users, "acme", 2)
		d.kvctl("rewind -yes -tenant acme monday", 4, "add: -prefix '{acme}'", "Deleted: 1")
		d.reads(n, "{acme}balance", kv.ErrNotFound)
		d.kvctl("rewind -yes -tenant acme -prefix {acme} monday", 0, "Written: 1")
		d.reads(n, "{acme}balance", nil)
	})
}

func TestARewindKeepsAKeyThatWasRenewed(t *testing.T) {
	alone(t, func(d *desk, _ *kv.Node) {
		d.kvctl("set s/renewed 1 -ttl 1m", 0)
		d.kvctl("backup monday", 0)
		d.kvctl("set s/renewed 1 -ttl 1h", 0)
		time.Sleep(2 * time.Minute)
		d.kvctl("rewind -yes -prefix s/ monday", 0, "Deleted: 0")
		d.prints("get s/renewed", "1\n")
		d.kvctl("set s/renewed 2", 0)
		d.kvctl("rewind -yes -prefix s/ monday", 4, "present value", "The first is s/renewed")
		d.prints("get s/renewed", "2\n")
	})
}
