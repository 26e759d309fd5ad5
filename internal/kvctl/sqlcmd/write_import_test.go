//go:build heavy

package sqlcmd

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
)

// sqliteFile returns the path of a database that some statements have made.
func sqliteFile(t testing.TB, statements string) string {
	path := filepath.Join(t.TempDir(), "app.db")
	db, err := sqlite3.Open(path)
	testkit.Must(t, err)
	testkit.Must(t, errors.Join(db.Exec(statements), db.Close()))
	return path
}

func (r *rig) givesNext(s *kvtable.Sequence, scope kvtable.Key, want int64) {
	r.Helper()
	var got int64
	testkit.Must(r, r.n.Transact(r.Context(), func(tx *kv.Tx) (err error) {
		got, err = s.Next(tx, scope)
		return err
	}))
	if got != want {
		r.Errorf("the next number in %q is %d, want %d", scope, got, want)
	}
}

// The newest invoices were deleted in SQLite, so only its counter knows their numbers.
func TestMovingInGivesNoNumberTwice(t *testing.T) {
	testkit.Slow(t)
	type invoice struct {
		Team   string
		Number int64
	}
	file := sqliteFile(t, `
		CREATE TABLE teams(id INTEGER PRIMARY KEY AUTOINCREMENT, name, last_receipt);
		CREATE TABLE bills(id INTEGER PRIMARY KEY AUTOINCREMENT, team);
		INSERT INTO teams VALUES (1, 'röd', 40), (2, 'blue', 50), (500, 'gone', 0);
		INSERT INTO bills VALUES (1, 1), (2, 2), (9, 1);
		DELETE FROM bills WHERE id = 9;
		DELETE FROM teams WHERE id = 500`)
	K := kvtable.K
	onNode(t, func(r *rig) {
		declare := func(name string, id func(invoice) kvtable.Key) *kvtable.Sequence {
			table := kvtable.New(name, id)
			s := kvtable.NewSequence(name+"_numbers", table)
			r.prepare(table)
			return s
		}
		moveIn := func(statement string, status int, says ...string) {
			r.Helper()
			r.typing(nil, []string{"-yes", "-attach", "old=" + file, statement}, status, says...)
		}
		byNumber := func(i invoice) kvtable.Key { return K(i.Number) }
		byTeam := func(i invoice) kvtable.Key { return K(i.Team, i.Number) }

		invoices := declare("invoices", byNumber)
		moveIn("INSERT INTO invoices (number) SELECT id FROM old.bills", 0,
			"numbers up to 9", "invoices_numbers")
		r.givesNext(invoices, K(), 10)

		// Of the tables of a join, the one with the same name counts, or else the highest counter.
		const joined = " SELECT t.name, b.id FROM old.bills b JOIN old.teams t ON t.id = b.team"
		bills := declare("bills", byTeam)
		moveIn("INSERT INTO bills"+joined, 0, "numbers up to 9")
		r.givesNext(bills, K("röd"), 10)
		r.givesNext(bills, K("blue"), 10)
		unclear := declare("unclear", byTeam)
		moveIn("INSERT INTO unclear"+joined, 0, "numbers up to 500")
		r.givesNext(unclear, K("blue"), 501)

		// A counter that the old program has kept by itself.
		receipts := declare("receipts", byTeam)
		r.givesNext(receipts, K("blue"), 1)
		const raise = `INSERT INTO receipts_numbers (Scope, "Table", Last)
			SELECT kv_key(name), 'receipts', last_receipt FROM old.teams`
		moveIn(raise, 0, "Inserted: 2")
		r.givesNext(receipts, K("röd"), 41)
		moveIn(raise, 0, "Already there: 2")
		r.sql("UPDATE receipts_numbers SET last = 45", 1, "can only be raised")
		r.sql("DELETE FROM receipts_numbers", 1, "can only be raised")
		r.sql(`INSERT INTO receipts_numbers VALUES ('blue', 'receipts', 99)`, 1, "no key")
		r.givesNext(receipts, K("röd"), 42)
		r.givesNext(receipts, K("blue"), 51)
	})
}
