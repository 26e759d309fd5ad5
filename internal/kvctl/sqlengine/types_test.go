//go:build heavy

package sqlengine

import (
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// money is a decimal that encodes itself as a string.
type money struct{ text string }

func (m money) MarshalJSON() ([]byte, error) {
	if m.text == "" {
		return []byte(`"0"`), nil
	}
	return json.Marshal(m.text)
}

func (m *money) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &m.text) }

type item struct {
	Name    string
	N       int64   `json:",omitempty"`
	U       uint64  `json:",omitempty"`
	Quoted  int64   `json:",string"`
	F       float64 `json:",omitempty"`
	Price   money
	Paid    bool      `json:",omitempty"`
	At      time.Time `json:",omitzero"`
	Note    *string   `json:",omitempty"`
	Tags    []string  `json:",omitempty"`
	Address struct{ City string }
	Raw     []byte `json:",omitempty"`
	Order   string `json:"order,omitempty"`
}

func items() *store {
	st := &store{}
	declare[item](st, "items")
	a := item{Name: "a", N: math.MaxInt64, U: math.MaxUint64, Quoted: 1<<62 + 1, F: 0.30000000000000004,
		Price: money{"9.50"}, Paid: true, Note: new("x\x1b[2J"), Tags: []string{"p", "q"},
		Raw: []byte{0, 255}, Order: "first",
		At: time.Date(2027, 2, 1, 0, 0, 0, 5e8, time.FixedZone("", 3600))}
	a.Address.City = "Bonn"
	st.put("items", a, "a")
	st.put("items", item{Name: "b", N: math.MinInt64, U: 1 << 63, Price: money{"100.10"},
		At: time.Date(2027, 1, 31, 23, 30, 0, 0, time.UTC)}, "b")
	st.put("items", `{"name":"c","U":7,"N":null,"Unknown":1}`, "c")
	return st
}

func TestValuesKeepTheirMeaning(t *testing.T) {
	testkit.Slow(t)
	expect(t, Options{Main: items().read}, map[string]string{
		"SELECT n, quoted, f FROM items": "9223372036854775807|4611686018427387905|0.30000000000000004; " +
			"-9223372036854775808|0|0; 0|0|0",
		"SELECT name FROM items WHERE n = -9223372036854775808":                   "b",
		"SELECT sum(n) FROM (SELECT n FROM items WHERE n > 0 UNION ALL SELECT 1)": "!overflow",

		"SELECT u FROM items ORDER BY u":                                             "7; 9223372036854775808; 18446744073709551615",
		"SELECT name FROM items WHERE u IN (uint('9223372036854775808'), uint('7'))": "b; c",

		"SELECT 1 FROM items WHERE u IN (7, 9223372036854775808)": "!uint('9223372036854775808')",
		"SELECT 0xffffffffffffffff":                               "!uint('18446744073709551615')",
		"SELECT 99_999999999999999999999":                         "!would round",
		"SELECT uint('-1')":                                       "!no integer",

		"SELECT '99999999999999999999' -- 99999999999999999999": "99999999999999999999",
		"SELECT 1e20": "100000000000000000000",

		"SELECT price FROM items ORDER BY price":       "0; 9.50; 100.10",
		"SELECT name FROM items WHERE price > 10":      "b",
		"SELECT name FROM items WHERE price = 9.5":     "a",
		"SELECT name FROM items WHERE price = '100.1'": "b",

		"SELECT name FROM items WHERE coalesce(price, 0) > 100":               "!CAST",
		"SELECT paid FROM items GROUP BY 1 HAVING 100 <= max(items.price)":    "!CAST",
		"SELECT name FROM items WHERE CAST(coalesce(price, 0) AS REAL) > 100": "b",

		"SELECT decimal_sum(price) FROM items": "109.60",

		"SELECT paid FROM items":                                     "true; false; false",
		"SELECT name FROM items WHERE paid = true":                   "a",
		"SELECT name FROM items WHERE paid = 'true'":                 "!without quotes",
		"SELECT name FROM items WHERE paid != 'false'":               "!without quotes",
		"SELECT iif(paid = 'TRUE', 1, 2) FROM items":                 "!without quotes",
		"SELECT n FROM items WHERE paid IN ('t', 'f')":               "!without quotes",
		"SELECT paid, 'true' FROM items WHERE name = 'true' OR paid": "true|true",
		"SELECT name FROM items WHERE paid = 2":                      "!true or false",
		"SELECT name FROM items WHERE paid = x'01'":                  "!true or false",

		"SELECT at FROM items ORDER BY at": "0001-01-01 00:00:00; 2027-01-31 23:00:00.5; " +
			"2027-01-31 23:30:00",
		"SELECT name FROM items WHERE at = '2027-02-01T00:30:00+01:00'":         "b",
		"SELECT name FROM items WHERE at = '2027-01-31 23:00:00.500+00'":        "a",
		"SELECT name FROM items WHERE at > datetime('2027-01-31 23:10')":        "b",
		"SELECT name FROM items WHERE at BETWEEN '2027-01-31' AND '2027-02-01'": "a; b",
		"SELECT name FROM items WHERE at > 'yesterday'":                         "!is no time",
		"SELECT count(*) FROM items WHERE at < '2027-13-01 00:00:00'":           "!is no time",
		"SELECT name FROM items WHERE at > 1700000000":                          "!is no time",

		`SELECT note, tags, raw, "order" FROM items WHERE name != 'b'`: `x\x1b[2J|["p","q"]|x'00ff'|first; ` +
			"NULL|NULL|NULL|",
		"SELECT address ->> 'City' FROM items":                   "Bonn; ; ",
		"SELECT name, value FROM items, json_each(items.tags)":   "a|p; a|q",
		"SELECT _json ->> 'Unknown' FROM items WHERE NAME = 'c'": "1",
	})
}

func TestOnlyOneStatementOfTheFourKindsRuns(t *testing.T) {
	testkit.Slow(t)
	st := items()
	expect(t, Options{Main: st.read, Past: st.read}, map[string]string{
		"/* why */ SELECT ';'; -- end":                               ";",
		"SELECT 1; SELECT 2":                                         "!only one statement",
		"-- nothing":                                                 "!give a SELECT",
		"VACUUM INTO '" + t.TempDir() + "/x'":                        "!give a SELECT",
		"ATTACH ':memory:' AS x":                                     "!give a SELECT",
		"DROP TABLE items":                                           "!give a SELECT",
		"DELETE FROM past.items":                                     "!can only be read",
		"DELETE FROM kv_columns":                                     "!can only be read",
		"INSERT INTO items(name) VALUES('d') RETURNING n":            "!no RETURNING",
		"INSERT INTO items(name) VALUES('d') ON CONFLICT DO NOTHING": "!INSERT OR IGNORE",
		"UPDATE items SET rowid = 7":                                 "!no column named",
		"SELECT name FROM items WHERE n = ?":                         "!parameter",
		"SELECT '\xff'":                                              "!UTF-8",
		"SELECT order FROM items":                                    "!double quotes",
		`SELECT "nmae" FROM items`:                                   "!no such column",
		"SELECT * FROM itmes":                                        "!kv_columns",
	})
}

func TestNamesThatDifferOnlyInCase(t *testing.T) {
	type clash struct {
		URL, Url string
		ID       int `json:"_id"`
	}
	st := &store{}
	for _, table := range []string{"Links", "links", "sqlite_x"} {
		declare[clash](st, table)
		st.put(table, clash{table, "lower", 7}, "k")
	}
	expect(t, Options{Main: st.read}, map[string]string{
		`SELECT url, "url:2", _id, "_id:2" FROM links`: "Links|lower|7|k#",
		`SELECT url FROM "links:2"`:                    "links",
		`SELECT url FROM ":sqlite_x"`:                  "sqlite_x",
		"SELECT * FROM kv_columns WHERE table_name = 'links:2'": "main|links:2|URL|text|false; " +
			"main|links:2|Url:2|text|false; main|links:2|_id|integer|false",
	})
}

func TestHiddenColumnsShowOnlyWhenNamed(t *testing.T) {
	st := &store{partitioned: true}
	declare[struct{ N int }](st, "t")
	st.put("t", `{"N":1}`, "a}b", 42, true)
	st.entries[1].Expires = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC).UnixMilli()
	expect(t, Options{Main: st.read}, map[string]string{
		"SELECT * FROM t WHERE _id1 = 'a}b' AND _expires > '2030-01-01'": "1",
		"SELECT _id, _id1, _id2, _id3, _id4, _version, _expires, _json FROM t": "a}b#!b42#!1#|a}b|42|1|" +
			`NULL|0|2030-01-02 03:04:05|{"N":1}`,
	})
}

func TestTableWithACodecHasOnlyHiddenColumns(t *testing.T) {
	var a format.Accepted
	a.Start(jsonvalue.NewType(nil, 0, false).WithExact(jsonvalue.CodecFields("gob")), nil)
	st := &store{}
	st.accept("t", a)
	st.put("t", "\xff\x01", "k")
	expect(t, Options{Main: st.read}, map[string]string{"SELECT * FROM t": "k#|x'ff01'"})
}

func TestTableThatNoProgramHasPrepared(t *testing.T) {
	st := &store{}
	st.putVersion("t", 0, `{"N":1}`, "k")
	expect(t, Options{Main: st.read, Past: st.read}, map[string]string{
		"SELECT t._json ->> 'N', old._id FROM t JOIN past.t AS old USING (_id)": "1|k#",
		"SELECT n FROM t": "!no program has prepared it",
		"SELECT * FROM u": "!no such table",
	})
}

// v0.9 stores no description.
func TestColumnsOfAnOlderRelease(t *testing.T) {
	st := items()
	a := started[item](format.Accepted{}, 0, false)
	a.Descriptions = nil
	st.entries[0].Value = a.Encode()
	expect(t, Options{Main: st.read}, map[string]string{
		"SELECT name, n, paid, at, raw, address ->> 'City' FROM items WHERE price < 10": "a|" +
			"9223372036854775807|true|2027-01-31 23:00:00.5|x'00ff'|Bonn",
		"SELECT u, paid FROM items WHERE name = 'c'": "7|false",
	})
}

func TestToolWithFewerFieldsHidesNone(t *testing.T) {
	st := items()
	st.entries[0].Value = started[struct{ Name string }](started[item](format.Accepted{}, 0, false),
		0, false).Encode()
	expect(t, Options{Main: st.read}, map[string]string{
		"SELECT name, u FROM items WHERE _id1 = 'c'": "c|7",
	})
}

func TestRecordThatIsNoJSONFailsOnlyItsFields(t *testing.T) {
	st := items()
	st.put("items", `{"Name":`, "d")
	expect(t, Options{Main: st.read}, map[string]string{
		"SELECT name FROM items":                   "!items/r/d#",
		"SELECT _json FROM items WHERE _id1 = 'd'": `{"Name":`,
	})
}

func TestRecordsThatNeedUpgradeAreReported(t *testing.T) {
	for _, upgrades := range []bool{true, false} {
		st := &store{}
		st.accept("t", started[struct{ Cents int }](format.Accepted{}, 2, upgrades))
		st.putVersion("t", 1, `{"Euros":1}`, "old")
		st.putVersion("t", 2, `{"Cents":100}`, "new")
		for id, isOld := range map[string]bool{"old": true, "new": false} {
			s, err := Prepare(t.Context(), "SELECT * FROM t WHERE _id1 = '"+id+"'", Options{Main: st.read})
			must(t, err)
			must(t, s.Copy(t.Context()))
			got := strings.Join(s.Outdated(), "")
			if strings.Contains(got, "records of version 1") != (isOld && upgrades) {
				t.Errorf("the %s record, with Upgrade %v: %q", id, upgrades, got)
			}
			must(t, s.Close())
		}
	}
}

func TestNumeralsCompareByValue(t *testing.T) {
	ascending := [][]string{{"-1e+3", "-1000.0"}, {"-9.5"}, {"-0.01"}, {"0", "-0", "0.00"},
		{"0.001", "1.0e-03"}, {"0.1"}, {"9"}, {"10", "10.0"}, {"123456789012345678901234567890.1"},
		{"123456789012345678901234567890.2"}, {""}, {"007"}, {"12e4"}, {"abc"}}
	for i, lower := range ascending {
		for j, higher := range ascending {
			for _, a := range lower {
				for _, b := range higher {
					if got := compareNumerals([]byte(a), []byte(b)); got != min(max(i-j, -1), 1) {
						t.Errorf("%q and %q: %d", a, b, got)
					}
				}
			}
		}
	}
}
