//go:build heavy

package kvctl

import (
	"errors"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtable"
)

func balancesWith(o kvtable.Options[balance]) *kvtable.Table[balance] {
	return kvtable.New("balances", func(b balance) kvtable.Key { return kvtable.K(b.ID) }, o)
}

// rollBackAndWrite starts the release from before the bonus, which adds a balance.
func (d *desk) rollBackAndWrite(n *kv.Node) {
	d.Helper()
	old := balances()
	d.must(old.Prepare(d.Context(), n))
	d.must(n.Transact(d.Context(), func(tx *kv.Tx) error { return old.Put(tx, balance{ID: 10}) }))
}

func (d *desk) hasOutdatedBonus(n *kv.Node) {
	d.Helper()
	err := balancesWith(kvtable.Options[balance]{Requires: []string{"bonus"}}).Prepare(d.Context(), n)
	if !errors.Is(err, kvtable.ErrSchema) || !strings.Contains(err.Error(), "outdated") {
		d.Fatalf("a release that requires the bonus gets %v", err)
	}
}

func TestAnOutdatedMigrationTravelsWithItsRecords(t *testing.T) {
	testkit.Slow(t)
	for _, isHalfDone := range []bool{false, true} {
		alone(t, func(d *desk, n *kv.Node) {
			d.openBalances(n, 10)
			if isHalfDone {
				d.failAt(n, 4)
			} else {
				d.payBonus(n)
			}
			d.rollBackAndWrite(n)
			d.kvctl("status", 0, "The migration bonus of the table balances is outdated")
			d.kvctl("export -out outdated", 0)
			d.kvctl("export -out part kvtable/*/r/!a1#", 0)
			d.kvctl("backup monday", 0)

			for _, line := range []string{"import outdated", "import -raw -yes outdated",
				"import part", "rewind -yes -other-cluster -table balances monday"} {
				n = d.elsewhere()
				d.kvctl(line, 0)
				d.hasOutdatedBonus(n)
			}
			d.failAt(n, -1)
			d.kvctl("status", 4, "a migration is outdated", "gives it a new name")

			n = d.elsewhere()
			d.payBonus(n)
			d.kvctl("import outdated", 4, "bonus is done in the cluster, and is outdated in the source")
			d.kvctl("rewind -yes -other-cluster -table balances monday", 4, "is outdated in the backup")

			n = d.elsewhere()
			d.openBalances(n, 1)
			d.kvctl("import -overwrite outdated", 4, "has not run in the cluster, and is outdated")
			d.kvctl("import -overwrite -other-migrations outdated", 0, "is outdated here too")
			d.hasOutdatedBonus(n)
		})
	}
}

func TestThePagesShowAMigrationThatNeedsAPersonAtTheirTop(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		showsAtTop := func(want string) {
			d.Helper()
			time.Sleep(time.Minute) // a page may use an earlier report
			page := httptest.NewRecorder()
			kvhttp.Status(n).ServeHTTP(page, httptest.NewRequest("GET", "/cluster", nil))
			top, _, found := strings.Cut(page.Body.String(), `id="migrations"`)
			if !found || !strings.Contains(top, want) {
				d.Errorf("%q is not above the card of the migrations:\n%s", want, top)
			}
		}
		d.openBalances(n, 10)
		d.failAt(n, 4)
		showsAtTop("deploy a release that mends the migration")
		d.must(balances().Prepare(d.Context(), n))
		showsAtTop("waits while a program that does not know it runs")
		d.rollBackAndWrite(n)
		showsAtTop("give it a new name in the next deployment")
	})
}

func TestAMigrationThatIsOutdatedInTheClusterStaysSo(t *testing.T) {
	testkit.Slow(t)
	afterBonus(t, func(d *desk, n *kv.Node) {
		d.rollBackAndWrite(n)
		for _, line := range []string{"rewind -yes -table balances monday", "import -overwrite after",
			"import -overwrite before", "rewind -yes -table balances tuesday"} {
			d.kvctl(line, 0)
			d.hasOutdatedBonus(n)
		}
	})
}

func TestRecordsThatComeBackGetTheExpiriesOfTheService(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		const day = 24 * time.Hour
		began := time.Now()
		release := func(version int, lives time.Duration) *kvtable.Table[balance] {
			table := balancesWith(kvtable.Options[balance]{ExpiresVersion: version,
				Expires: func(balance) time.Time { return began.Add(lives) }})
			d.must(table.Prepare(d.Context(), n))
			time.Sleep(time.Second)
			return table
		}
		lives := func(want time.Duration) {
			d.Helper()
			time.Sleep(time.Minute)
			items, err := kv.Collect(n.Reader(d.Context()).Scan([]byte("kvtable/balances/r/")))
			d.must(err)
			if len(items) != 1 || !items[0].ExpiresAt.Equal(began.Add(want)) {
				d.Fatalf("the records are %+v, want one that expires after %v", items, want)
			}
			d.kvctl("status", 0, "of the table balances is done")
		}
		first := release(1, 90*day)
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error { return first.Put(tx, balance{ID: 1}) }))
		d.kvctl("backup long", 0)
		d.kvctl("export -out long.jsonl", 0)
		release(2, 30*day)
		lives(30 * day)
		d.kvctl("export -out short.jsonl", 0)
		for _, line := range []string{"rewind -yes -table balances long",
			"import -overwrite long.jsonl"} {
			if out := d.kvctl(line, 0); strings.Contains(out, "Expires.") {
				d.Errorf("%s compares the versions:\n%s", line, out)
			}
			lives(30 * day)
		}

		release(3, 60*day)
		d.kvctl("import -overwrite short.jsonl", 0)
		lives(60 * day)

		// The records keep their version in another cluster, so only a higher one shortens them.
		n = d.elsewhere()
		d.kvctl("import short.jsonl", 0)
		release(2, 10*day)
		lives(30 * day)
		release(3, 10*day)
		lives(10 * day)
	})
}
