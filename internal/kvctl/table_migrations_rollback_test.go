//go:build heavy

package kvctl

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtable"
)

func balancesWith(o kvtable.Options[balance]) *kvtable.Table[balance] {
	return kvtable.New("balances", func(b balance) kvtable.Key { return kvtable.K(b.ID) }, o)
}

// rollBackAndWrite starts the release from before the bonus, which adds a balance and changes one.
func (d *desk) rollBackAndWrite(n *kv.Node) {
	d.Helper()
	old := balances()
	d.must(old.Prepare(d.Context(), n))
	d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
		return errors.Join(old.Put(tx, balance{ID: 10}), old.Put(tx, balance{1, 31}))
	}))
}

func requiringBonus() *kvtable.Table[balance] {
	return balancesWith(kvtable.Options[balance]{Requires: []string{"bonus"}})
}

func (d *desk) isRefused(table *kvtable.Table[balance], n *kv.Node, why string) {
	d.Helper()
	err := table.Prepare(d.Context(), n)
	if !errors.Is(err, kvtable.ErrSchema) || !strings.Contains(err.Error(), why) {
		d.Fatalf("the start gets %v, want a refusal that says %q", err, why)
	}
}

// runBonus starts the release with the bonus, and lets it do what it can.
func (d *desk) runBonus(n *kv.Node) { d.failAt(n, -1) }

func TestAnOperatorDecidesAboutChangedRecords(t *testing.T) {
	testkit.Slow(t)
	for verb, want := range map[string]string{"accept": "map[30:10 31:1]",
		"repeat": "map[30:10 61:1]"} {
		alone(t, func(d *desk, n *kv.Node) {
			d.openBalances(n, 10)
			d.payBonus(n)
			d.rollBackAndWrite(n)
			d.runBonus(n)
			d.kvctl("status", 4, "a migration waits for a decision", "may have changed 1 record",
				`such as "kvtable/balances/r/!a1#"`, "kvctl migration "+verb+" balances bonus")
			line := "migration " + verb + " balances bonus"
			d.kvctl(line, 1, `bonus of table balances: 1, such as "kvtable/balances/r/!a1#"`,
				"This cannot be undone")
			d.kvctl("migration "+verb+" balances typo", 1, `no migration "typo" has begun`)
			d.kvctl("migration "+verb+" balances a/b", 2)
			d.hasBalances(n, "map[30:10 31:1]")
			d.typing(strings.NewReader("yes\n"), line, 0, "Records: 1")
			time.Sleep(time.Minute)
			d.hasBalances(n, want)
			d.kvctl("status", 0, "The migration bonus of the table balances is done")
			d.must(requiringBonus().Prepare(d.Context(), n))
		})
	}
}

func TestForgetAndUnfenceSayWhatTheyRisk(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		d.openBalances(n, 10)
		d.failAt(n, 4)
		d.kvctl("migration forget -yes balances bonus", 1, "a program that declares the migration")
		d.rollBackAndWrite(n)
		time.Sleep(time.Minute) // until the roster has lost the node's last declaration
		d.kvctl("migration forget balances bonus", 1, "bonus of table balances: 2, such as",
			"will never be migrated", `the records after "kvtable/balances/r/!a3#"`)

		d.runBonus(n)
		d.kvctl("migration accept -yes balances bonus", 0)
		d.must(requiringBonus().Prepare(d.Context(), n))
		d.kvctl("migration unfence -yes balances bonus", 1, "a program that requires the migration")
		d.runBonus(n)
		d.isRefused(balances(), n, "has required")
		d.kvctl("migration unfence -yes balances bonus", 0, "cannot read data that has moved")
		d.must(balances().Prepare(d.Context(), n))
	})
}

func TestAMigrationIsUnfencedInTheDirectoryOfAStoppedHost(t *testing.T) {
	testkit.Slow(t)
	key := bytes.Repeat([]byte{7}, 32)
	for name, open := range map[string]func(context.Context, string) (*kv.Node, io.Closer, error){
		"lone host": func(ctx context.Context, dir string) (*kv.Node, io.Closer, error) {
			h, err := kvhost.Open(ctx, kvhost.Options{Dir: dir, Node: kv.Options{EncryptionKey: key}})
			if err != nil {
				return nil, nil, err
			}
			return h.Node(), h, h.Ready(ctx)
		},
		"standalone": func(ctx context.Context, dir string) (*kv.Node, io.Closer, error) {
			n, err := kv.Open(ctx, kv.Options{Dir: dir}) // a key that is given must not encrypt it
			return n, n, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			alone(t, func(d *desk, _ *kv.Node) {
				const line = "migration unfence -yes -encryption-key-file key -dir data balances bonus"
				d.must(os.WriteFile("key", []byte(hex.EncodeToString(key)), 0o600))
				d.kvctl(line, 1, "is not the directory of a single host")
				n, store, err := open(d.Context(), "data")
				d.must(err)
				d.must(requiringBonus().Prepare(d.Context(), n))
				d.kvctl(line, 1, "data is in use")
				d.must(store.Close())

				d.kvctl(line, 0, "Unfenced: bonus of table balances")
				n, store, err = open(d.Context(), "data")
				d.must(err)
				d.must(errors.Join(balances().Prepare(d.Context(), n), store.Close()))
			})
		})
	}
}

func TestMarkersTravelWithTheirRecords(t *testing.T) {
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
			d.kvctl("export -out marked", 0)
			d.kvctl("backup monday", 0)

			for _, line := range []string{"import marked", "import -raw -yes marked",
				"rewind -yes -other-cluster -table balances monday"} {
				n = d.elsewhere()
				d.kvctl(line, 0)
				d.isRefused(requiringBonus(), n, "is not done")
				d.runBonus(n)
				d.kvctl("status", 4, "may have changed 1 record")
				d.hasBalances(n, "map[30:10 31:1]")
			}
			d.kvctl("export -out tenant kvtable/*/r/!a2#", 0)
			if text := d.textOf("tenant"); strings.Contains(text, "example") {
				d.Errorf("the export of one record names another:\n%s", text)
			}
		})
	}
}

// A whole table with an index is copied key by key.
func TestARawCopyOfATableKeepsItsMarkers(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		d.openBalances(n, 10)
		d.payBonus(n)
		old := balances()
		old.Index("cents", func(b balance) kvtable.Key { return kvtable.K(b.Cents) })
		d.must(old.Prepare(d.Context(), n))
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error { return old.Put(tx, balance{ID: 10}) }))
		d.kvctl("export -out marked", 0)
		n = d.elsewhere()
		d.kvctl("import -raw -yes marked", 0)
		d.isRefused(requiringBonus(), n, "is not done")
		d.payBonus(n)
		d.hasBalances(n, "map[30:11]")
	})
}

func TestAFenceRefusesMarkedRecordsAndTravelsWithAnExport(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		d.openBalances(n, 10)
		d.payBonus(n)
		d.rollBackAndWrite(n)
		d.kvctl("export -out marked", 0)
		d.kvctl("backup monday", 0)
		d.runBonus(n)
		d.kvctl("migration repeat -yes balances bonus", 0)
		d.payBonus(n)
		d.must(requiringBonus().Prepare(d.Context(), n))
		d.kvctl("export -out fenced", 0)

		const rewind = "rewind -yes -table balances monday"
		for _, line := range []string{"import -yes -overwrite marked", rewind} {
			d.kvctl(line, 4, "the record is not migrated", "kvctl migration unfence balances bonus")
			d.hasBalances(n, "map[30:10 61:1]")
		}
		d.runBonus(n)
		d.kvctl("migration unfence -yes balances bonus", 0)
		d.kvctl(rewind, 0)
		time.Sleep(time.Minute)
		d.hasBalances(n, "map[30:10 31:1]")

		n = d.elsewhere()
		d.kvctl("import fenced", 0)
		d.isRefused(balances(), n, "has required")
	})
}

// An export does not say whether v0.9 has required the migration, so it must not repeat unasked.
func TestAnOutdatedMigrationOfV09TravelsWithItsRecords(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		d.openBalances(n, 10)
		d.must(n.Set(d.Context(), []byte("kvtable/balances/g/done"),
			[]byte(`[{"name":"bonus","outdated":true,"outdatedBy":"f00"}]`)))
		d.kvctl("export -out outdated", 0)

		n = d.elsewhere()
		d.payBonus(n)
		d.kvctl("import outdated", 4,
			"bonus is done in the cluster, and has missed a rollback's writes in the source")

		n = d.elsewhere()
		d.kvctl("import outdated", 0)
		d.isRefused(requiringBonus(), n, "is not done")
		d.kvctl("migration accept balances bonus", 1, "Those writes were not migrated")
		table := balances()
		kvtable.NewMigration("bonus", table, func(tx *kv.Tx, b balance) error {
			return table.Put(tx, balance{b.ID, 30})
		}, kvtable.Repeatable())
		d.must(table.Prepare(d.Context(), n))
		time.Sleep(time.Second)
		d.kvctl("status", 4, "may have changed 10 records")
		d.kvctl("migration accept -yes balances bonus", 0)
		d.kvctl("status", 0)
		d.hasBalances(n, "map[0:10]")
	})
}

// The rest of the pass would give the imported records a second bonus.
func TestAnOutdatedPassTakesNoRecordsThatAreMigrated(t *testing.T) {
	testkit.Slow(t)
	afterBonus(t, func(d *desk, _ *kv.Node) {
		n := d.elsewhere()
		d.openBalances(n, 10)
		last := base64.StdEncoding.EncodeToString([]byte("!a9#"))
		d.must(n.Set(d.Context(), []byte("kvtable/balances/g/begun"),
			[]byte(`[{"name":"bonus","outdated":true,"last":"`+last+`"}]`)))
		d.kvctl("import -yes -overwrite after", 4, "and is done in the source")
		d.kvctl("import -yes -overwrite before", 0)
		d.payBonus(n)
		d.hasBalances(n, "map[30:10]")
	})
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
		showsAtTop("waits while a program that does not name it runs")
		d.rollBackAndWrite(n)
		d.runBonus(n)
		showsAtTop("kvctl migration accept balances bonus")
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
		status := 0
		lives := func(want time.Duration) {
			d.Helper()
			time.Sleep(time.Minute)
			items, err := kv.Collect(n.Reader(d.Context()).Scan([]byte("kvtable/balances/r/")))
			d.must(err)
			if len(items) != 1 || !items[0].ExpiresAt.Equal(began.Add(want)) {
				d.Fatalf("the records are %+v, want one that expires after %v", items, want)
			}
			if out := d.kvctl("status", status); status == 0 && !strings.Contains(out, "is done") {
				d.Errorf("no migration is done:\n%s", out)
			}
		}
		first := release(1, 90*day)
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error { return first.Put(tx, balance{ID: 1}) }))
		d.kvctl("backup long", 0)
		d.kvctl("export -out long.jsonl", 0)
		release(2, 30*day)
		lives(30 * day)
		d.kvctl("export -out short.jsonl", 0)
		for _, line := range []string{"rewind -yes -table balances long",
			"import -yes -overwrite long.jsonl"} {
			if out := d.kvctl(line, 0); strings.Contains(out, "Expires.") {
				d.Errorf("%s compares the versions:\n%s", line, out)
			}
			lives(30 * day)
		}

		release(3, 60*day)
		d.kvctl("import -yes -overwrite short.jsonl", 0)
		lives(60 * day)

		// The records keep their version in another cluster, so only a higher one shortens them.
		n = d.elsewhere()
		d.kvctl("import short.jsonl", 0)
		release(2, 10*day)
		status = 4 // it warns of the record
		lives(30 * day)
		status = 0
		release(3, 10*day)
		lives(10 * day)
	})
}
