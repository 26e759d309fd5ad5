//go:build heavy

package sqlcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

func TestAWriteShowsWhatItChangesAndAsks(t *testing.T) {
	testkit.Slow(t)
	onNode(t, func(r *rig) {
		b := r.openBank(7)
		put(r, b.payments, payment{1, 2}, payment{2, 2}, payment{3, 3})
		const update = "UPDATE accounts SET cents = 10 * (id > 1)"
		r.typing(strings.NewReader("no\n"), []string{update}, 1,
			"Records to update in table accounts: 6 record 2: Cents from 0 to 10",
			"record 6: Cents from 0 to 10 … Already as wanted: 1", "nothing was changed")
		r.typing(nil, []string{"-dry-run", "-yes", update}, 0, "accounts: 6", "dry run")
		r.typing(nil, []string{"-dry-run", "DELETE FROM accounts WHERE id = 2"}, 0,
			`record 2: {"ID":2,`, "accounts 1 payments 2")
		r.selects("SELECT count(*), sum(cents) FROM accounts", "7,0")

		r.agreeing(func() {}, update, 0, "Updated: 6")
		r.sql(update, 0, "Updated: 0 Already as wanted: 7")
		r.sql("DELETE FROM accounts WHERE id = 2", 0, "Deleted: 1")
		r.sql("INSERT INTO accounts (id, email) VALUES (9, 'é')", 0,
			`record 9: {"ID":9,"Email":"é"}`, "Inserted: 1")
		r.selects("SELECT count(*), sum(cents), (SELECT count(*) FROM payments) FROM accounts",
			"7,50,1")
		isSound(r, b.accounts)

		r.env["KVCTL_TOKEN"] = rigReadToken
		r.selects("SELECT count(*) FROM accounts", "7")
		r.typing(nil, []string{"-dry-run", "DELETE FROM accounts"}, 1, "admits only reading")
	})
}

func TestARefusedRecordStopsTheWholeStatement(t *testing.T) {
	testkit.Slow(t)
	onNode(t, func(r *rig) {
		b := r.openBank(300)
		put(r, b.loans, payment{1, 7}, payment{2, 7}, payment{3, 9}, payment{4, 290})
		for statement, says := range map[string]string{
			"UPDATE accounts SET cents = 1, email = iif(id=299, 1, email)": `299: record 1 would`,
			"UPDATE accounts SET email = 'x' WHERE id < 3":                 `index "email"`,
			"UPDATE accounts SET id = 999 WHERE id = 1":                    "an ID cannot change",
			"UPDATE accounts SET _id1 = 999":                               "cannot be set",
			"UPDATE accounts SET sponsor = 999 WHERE id = 300":             "has no record (999)",
			"UPDATE OR IGNORE accounts SET cents = 1":                      "takes no OR IGNORE",
			"INSERT INTO payments VALUES (1, 1), (2, 999)":                 "has no record (999)",
			"INSERT INTO accounts (id) VALUES (1)":                         "OR IGNORE skips",
			"REPLACE INTO accounts (id) VALUES (1)":                        "OR REPLACE",
			`INSERT INTO accounts (_json) VALUES ('{"ID":0,"Mail":"a"}')`:  "lacks these fields",
		} {
			r.sql(statement, 1, "nothing was changed", says)
		}
		r.sql("DELETE FROM accounts", 1, "(7)", "(9)", "(290)", `table "loans"`)
		errs := r.sql("UPDATE accounts SET sponsor = 999", 1, "the first 100").errs
		if count := strings.Count(errs, "has no record"); count != 100 {
			t.Errorf("%d refusals are listed", count)
		}
		r.selects("SELECT count(*), sum(cents), count(sponsor) FROM accounts", "300,0,0")
		r.selects("SELECT count(*) FROM payments", "0")
	})
}

func TestARowMayRelyOnEarlierBatches(t *testing.T) {
	testkit.Slow(t)
	const numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300) "
	onNode(t, func(r *rig) {
		b := r.openBank(0)
		const insert = numbers + "INSERT %s INTO accounts (id, email, sponsor) SELECT %s FROM n %s"
		chain := fmt.Sprintf(insert, "", "i, i, nullif(i - 1, 0)", "")
		r.sql(chain+"ORDER BY i DESC", 1, "has no record (299)")
		r.sql(fmt.Sprintf(insert, "", "i % 299, i, NULL", ""), 1, "the rows 1 and 300 both")
		r.sql(chain, 0, "not atomic", "Inserted: 300")
		r.sql(chain, 0, "Inserted: 0 Already there: 300")
		r.sql(fmt.Sprintf(insert, "OR IGNORE", "i + 2, iif(i = 300, 'new', i), NULL", ""), 0,
			"Inserted: 1", "a unique key: 299")
		r.sql("DELETE FROM accounts WHERE id = 302", 0)

		// Each record takes the address that the one before it gives up.
		r.sql("UPDATE accounts SET email = email - 1", 0, "Updated: 300")

		const clash = "iif(%s IN (1, 300), 'x', 'y' || %[1]s)"
		r.sql("UPDATE accounts SET email = "+fmt.Sprintf(clash, "id"), 1, "300: record 1 would")
		clashing := "i + 300, " + fmt.Sprintf(clash, "i") + ", NULL"
		r.sql(fmt.Sprintf(insert, "", clashing, ""), 1, `same key in the unique index "email"`)
		r.typing(nil, []string{"-dry-run", fmt.Sprintf(insert, "OR IGNORE", clashing, "")}, 0,
			"accounts: 299", "To ignore: 1")
		isSound(r, b.accounts)
	})
}

func TestTheRestAfterALateRefusalCanBeRepeated(t *testing.T) {
	testkit.Slow(t)
	onNode(t, func(r *rig) {
		b := r.openBank(300)
		r.atSteps(func(step int) error {
			if step == firstRealBatch {
				put(r, b.accounts, account{Email: "x"}, account{ID: 7, Email: "7", Visits: 1})
			}
			return nil
		})
		got := r.sql("UPDATE accounts SET cents = 1, email = iif(id = 300, 'x', email)", 4,
			"Updated: 249", "changed meanwhile: 1", "Refused: 1", "Not sent: 49")
		r.onDial = nil
		r.typing(nil, attachRest(t, got.out, "UPDATE accounts SET cents = cents + 1"), 0,
			"Updated: 51")
		r.selects("SELECT min(cents), max(cents), sum(visits) FROM accounts WHERE id > 0", "1,1,1")
		isSound(r, b.accounts)
	})
}

func TestARemainingIDIsNoFormula(t *testing.T) {
	type user struct{ Name, Note string }
	onNode(t, func(r *rig) {
		users := kvtable.New("users", func(u user) kvtable.Key { return kvtable.K(u.Name) })
		r.prepare(users)
		put(r, users, user{Name: "ann"})
		add := func() { put(r, users, user{Name: "=cmd()"}, user{Name: "'zoë, 7"}) }
		out := r.agreeing(add, "UPDATE users SET note = 'a'", 4).out
		if !strings.Contains(out, "\n'=cmd()#,") {
			t.Errorf("the output is %q", out)
		}
		r.typing(nil, attachRest(t, out, "DELETE FROM users"), 0, "Deleted: 2")
		r.selects("SELECT name FROM users", "ann")
	})
}

// attachRest returns the arguments that limit a statement to the remaining records in an output.
func attachRest(t *testing.T, out, statement string) []string {
	rest := filepath.Join(t.TempDir(), "rest.csv")
	testkit.Must(t, os.WriteFile(rest, []byte(out), 0o600))
	return []string{"-yes", "-attach", "rest=" + rest,
		statement + " WHERE _id IN (SELECT _id FROM rest)"}
}

func TestACascadeBeyondOneTransactionGoesInSteps(t *testing.T) {
	testkit.Slow(t)
	onNode(t, func(r *rig) {
		b := r.openBank(305)
		r.sql("UPDATE accounts SET sponsor = iif(id = 6, 2, id - 1) WHERE id > 5", 0)
		r.sql("DELETE FROM accounts WHERE id IN (1, 2, 3, 305)", 0, "accounts 303", "go in several",
			"Deleted: 3 Already gone: 1")
		r.selects("SELECT id FROM accounts", "4 5")
		isSound(r, b.accounts)
	})
}

func TestTheStatementRunsAgainAfterTheQuestion(t *testing.T) {
	testkit.Slow(t)
	onNode(t, func(r *rig) {
		b := r.openBank(5)
		r.agreeing(func() { put(r, b.accounts, account{ID: 1, Email: "1", Cents: 40}) },
			"UPDATE accounts SET cents = cents + 1", 0, "Updated: 5")
		r.selects("SELECT cents FROM accounts", "41 1 1 1 1")

		r.agreeing(func() { put(r, b.payments, payment{1, 4}) },
			"DELETE FROM accounts WHERE id > 3 AND id NOT IN (SELECT account FROM payments)", 0,
			"Deleted: 1", "no longer changes them: 1")
		r.agreeing(func() { put(r, b.payments, payment{2, 4}) },
			"DELETE FROM accounts WHERE id = 4", 1, "payments has grown", "nothing was changed")
		r.agreeing(func() { put(r, b.payments, payment{3, 3}) },
			"DELETE FROM accounts WHERE id = 3", 1, "table payments has grown")
		r.selects("SELECT count(*) FROM payments", "3")

		got := r.agreeing(func() { put(r, b.accounts, account{ID: 8, Email: "8"}) },
			"UPDATE accounts SET visits = 1", 4, "Updated: 4", "only after the question: 1")
		want := "\ufeff_id,state\n'" + kvtable.K(8).String() + ",selected after the question\n"
		if got.out != want {
			t.Errorf("the output is %q, want %q", got.out, want)
		}
		r.selects("SELECT id FROM accounts WHERE visits = 0", "8")

		r.agreeing(func() { put(r, b.accounts, account{ID: 1, Email: "1"}) },
			"INSERT INTO loans SELECT id, id FROM accounts WHERE visits = 1", 0, "Inserted: 3")
		r.agreeing(func() {}, "INSERT INTO loans VALUES (100 + abs(random() % 1000000000), 1)", 0,
			"Inserted: 1")
	})
}

func TestAWriteAsksAboutEarlierExpiries(t *testing.T) {
	type plan struct {
		ID    string
		Until time.Time
	}
	onNode(t, func(r *rig) {
		plans := kvtable.New("plans", func(p plan) kvtable.Key { return kvtable.K(p.ID) },
			kvtable.Options[plan]{Expires: func(p plan) time.Time { return p.Until }})
		r.prepare(plans)
		r.sql("INSERT INTO plans VALUES ('a', '2040-01-01'), ('b', '2020-01-01')", 0)
		r.sql("INSERT INTO plans VALUES ('c', '1999-01-01')", 1, "which is past")
		r.sql("UPDATE plans SET until = '1999-01-01'", 1, "which is past")
		const update = "UPDATE plans SET until = '2030-01-01'"
		prolong := func() { put(r, plans, plan{"b", time.Date(2050, 1, 1, 0, 0, 0, 0, time.UTC)}) }
		r.agreeing(prolong, update, 1, "would expire earlier: 1, such as record a",
			"in place of 2040-01-01", "2 records would now expire earlier")
		r.sql(update, 0, "would expire earlier: 2")
		r.selects("SELECT DISTINCT date(_expires) FROM plans", "2030-01-01")
	})
}

func TestAnInsertionStaysWithinItsTenant(t *testing.T) {
	type user struct{ Team, Name string }
	onNode(t, func(r *rig) {
		users := kvtable.New("users", func(u user) kvtable.Key { return kvtable.K(u.Team, u.Name) },
			kvtable.Options[user]{Partitioned: true})
		r.prepare(users)
		put(r, users, user{"blue", "bob"})
		as := func(sql string) []string { return []string{"-yes", "-tenant", "röd", sql} }
		r.typing(nil, as("INSERT INTO users VALUES ('blue', 'eve')"), 1, "does not belong")
		r.typing(nil, as("INSERT INTO users VALUES ('röd', 'zoë')"), 0, "Inserted: 1")
		r.typing(nil, as("DELETE FROM users"), 0, "zoë", "Deleted: 1")
		r.selects("SELECT name FROM users", "bob")
	})
}

func TestAWriteNeedsARunningService(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 2)
		newRig(t, c.Node(1-c.Primary())).openBank(1)
		r := newRig(t, c.Node(c.Primary()))
		c.Kill(1 - c.Primary())
		r.sql("DELETE FROM accounts", 1, "nothing was changed", "v0.9 ignores SQL")
		r.selects("SELECT id FROM accounts", "1")
	})
}
