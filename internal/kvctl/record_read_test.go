//go:build heavy

package kvctl

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
)

// thing stands for its ID by a name.
type thing struct{ Name string }

// things stores a record for each of some IDs, in a table that no program has prepared.
func (d *desk) things(n *kv.Node, ids map[string]kvtable.Key) *kvtable.Table[thing] {
	table := kvtable.New("things", func(t thing) kvtable.Key { return ids[t.Name] },
		kvtable.Options[thing]{MixedKeys: true})
	for name := range ids {
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error { return table.Put(tx, thing{name}) }))
	}
	return table
}

func TestRecordsAreFoundByEachKindOfPart(t *testing.T) {
	const id = "f81d4fae-7dec-11d0-a765-00a0c91e6bf6"
	K, noon := kvtable.K, time.Date(2027, 1, 31, 12, 0, 0, 0, time.UTC)
	alone(t, func(d *desk, n *kv.Node) {
		d.things(n, map[string]kvtable.Key{
			"text": K("a", "Smith & {Sons}#"), "digits": K("b", "007"), "empty": K("c", ""),
			"int": K("d", 7), "negative": K("e", -5), "huge": K("f", uint64(math.MaxUint64)),
			"uuid": K("g", uuid.MustParse(id)), "time": K("h", noon), "float": K("i", 2.5),
			"day": K("j", noon.Add(-12*time.Hour)), "float32": K("k", float32(0.1)),
			"bool": K("l", true), "bytes": K("m", []byte{0, 0xff}), "twin": K("n", 1603),
			"twin text": K("n", "1603"),
		})
		for want, parts := range map[string][]string{
			"text": {"a", "Smith & {Sons}#"}, "digits": {"b", "007"}, "empty": {"c", `""`},
			"int": {"d", "7"}, "negative": {"--", "e", "-5"}, "huge": {"f", "18446744073709551615"},
			"uuid": {"g", strings.ToUpper(id)}, "time": {"h", "2027-01-31T13:00+01:00"},
			"float": {"i", "2.50"}, "day": {"j", "2027-01-31"}, "float32": {"k", "0.1"},
			"bool": {"l", "true"}, "bytes": {"m", `"\x00\xff"`}, "twin": {"n", "int:1603"},
			"twin text": {"n", `"1603"`},
		} {
			got := d.results(append([]string{"record", "get", "things"}, parts...)...)
			if got != `{"Name":"`+want+"\"}\n" {
				t.Errorf("%q finds %s, want %s", parts, got, want)
			}
		}
		var ids []string
		for line := range strings.Lines(d.results("record", "list", "things")) {
			id, _, _ := strings.Cut(line, "\t")
			ids = append(ids, id)
		}
		want := []string{"a 'Smith & {Sons}#'", "b 007", `c '""'`, "d 7", "e int:-5",
			"f 18446744073709551615", "g " + id, "h 2027-01-31T12:00:00Z", "i 2.5",
			"j 2027-01-31T00:00:00Z", "k 0.10000000149011612", "l true", `m '"'\\'x00'\\'xff"'`,
			"n 1603", `n '"1603"'`}
		if !slices.Equal(ids, want) {
			t.Errorf("got the IDs\n%q, want\n%q", ids, want)
		}
		d.kvctl("record get things d 007", 4, "has no record d 007")
		for _, verb := range []string{"get", "delete -yes", "edit -file -"} {
			d.kvctl("record "+verb+" things n 1603", 2, "2 records", `n '"1603"'`, "n int:1603")
		}
	})
}

func TestRecordCommandsSayWhyTheyFindNothing(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		d.openTicket(n, d.helpDesk(n, true), "red", 1)
		d.staff(n, "staff")
		before := d.results("scan", "kvtable/*/r/")
		for _, verb := range []string{"get", "delete -yes", "edit -file -"} {
			d.kvctl("record "+verb+" tikets red 1", 4, "there is no table tikets")
			d.kvctl("record "+verb+" kvtable/tickets/r/ red", 2, "no name of a table")
			d.kvctl("record "+verb+" tickets red", 2, "too few parts", "have 2, such as red 1")
			d.kvctl("record "+verb+" tickets 1", 2, "too few parts")
			d.kvctl("record "+verb+" tickets red 1 1", 2, "too many parts")
			d.kvctl("record "+verb+" tickets red 2", 4, "table tickets has no record red 2")
			d.kvctl("record "+verb+" staff red 2", 4, "has no records")
			d.kvctl("record "+verb+" tickets 1 2 3 4 5 6 7", 2, "too many ways")
		}
		d.kvctl("record list tikets", 4, "there is no table tikets")
		d.kvctl("record list tickets re", 4, "no ID in table tickets begins with re")
		d.kvctl("record list tickets -contains blue", 4, "no record with that text")
		d.kvctl("record show tickets", 2, "get, edit, delete, list")
		d.prints("scan kvtable/*/r/", before)
	})
}

func TestRecordsAreListedAndReadFromABackup(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		s, _ := d.payroll(n, "staff", true)
		d.hire(n, s, "redder", 1)
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
			return s.Put(tx, person{"red", "ann", "<a>\u202e\x1b", 1})
		}))
		const ann = `{"Team":"red","ID":"ann","Email":"<a>\u202e\u001b","Age":1}` + "\n"
		d.prints("record list staff red", "red ann\t"+ann)
		d.prints("record list staff -limit 1", "red ann\t"+ann)
		d.prints("record list staff -contains ann", "red ann\t"+ann)
		d.kvctl("backup monday", 0)
		d.kvctl("record delete -yes staff red ann", 0)
		d.prints("record get -backup monday staff red ann", ann)
		d.prints("record list -backup monday staff red", "red ann\t"+ann)
		d.kvctl("record get -backup monday staff red", 2, "too few parts")
	})
}
