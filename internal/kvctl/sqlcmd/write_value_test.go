//go:build heavy

package sqlcmd

import (
	"encoding/json"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
)

// money decodes itself from a string, as decimal types do.
type money struct{ digits string }

func (m money) MarshalText() ([]byte, error) { return []byte(m.digits), nil }

func (m *money) UnmarshalText(text []byte) error {
	if _, ok := new(big.Rat).SetString(string(text)); !ok && len(text) > 0 {
		return fmt.Errorf("%q is no amount", text)
	}
	m.digits = string(text)
	return nil
}

type sample struct {
	ID     string
	Int    int64
	Small  int8
	Uint   uint64
	Quoted int64 `json:",string"`
	Float  float64
	Price  money
	Long   money
	Flag   bool
	At     time.Time
	Text   string
	Note   string `json:"note,omitempty"`
	Maybe  *string
	Bytes  []byte
	Nested struct{ A, B int }
	Tags   []string
}

const storedSample = `{"ID":"a","Int":9007199254740993,"Small":0,"Uint":18446744073709551615,` +
	`"Quoted":"7","Float":0.1,"Price":"100.00","Long":"1.000000000000000001","Flag":false,` +
	`"At":"2027-01-01T02:00:00+02:00","Text":"t","Maybe":"m","Bytes":"AP8=",` +
	`"Nested":{"A":1,"B":2},"Tags":["x"],"Unknown":{"big":12345678901234567890123}}`

// withSample calls f with a function that stores storedSample again.
func withSample(t *testing.T, f func(r *rig, reset func())) {
	onNode(t, func(r *rig) {
		r.prepare(kvtable.New("samples", func(s sample) kvtable.Key { return kvtable.K(s.ID) }))
		f(r, func() {
			testkit.Must(r, r.n.Set(r.Context(), []byte("kvtable/samples/r/a#"),
				[]byte("1 0 $ "+storedSample)))
		})
	})
}

func (r *rig) stored(key string) string {
	r.Helper()
	value, err := r.n.Get(r.Context(), []byte(key))
	testkit.Must(r, err)
	_, data, _ := strings.Cut(string(value), " $ ")
	return data
}

// Each assignment changes exactly one part of the stored text. So unknown fields, large numbers and
// the offsets of other times survive.
func TestAnUpdateStoresExactlyItsValue(t *testing.T) {
	testkit.Slow(t)
	withSample(t, func(r *rig, reset func()) {
		for set, change := range map[string][2]string{
			"int = int + 2":                            {"740993", "740995"},
			"small = '12'":                             {`"Small":0`, `"Small":12`},
			"small = 3.0":                              {`"Small":0`, `"Small":3`},
			"uint = uint('9223372036854775809')":       {"18446744073709551615", "9223372036854775809"},
			"quoted = quoted + 1":                      {`"7"`, `"8"`},
			"float = float + 0.2":                      {"0.1,", "0.30000000000000004,"},
			"price = round(price * 1.1, 2)":            {`"100.00"`, `"110"`},
			"price = printf('%.2f', price * 1.1)":      {`"100.00"`, `"110.00"`},
			"price = long":                             {`"100.00"`, `"1.000000000000000001"`},
			"price = '0.12345678901234567890'":         {`"100.00"`, `"0.12345678901234567890"`},
			"flag = NOT flag":                          {"false", "true"},
			"at = datetime(at, '+1 day')":              {"01T02:00:00+02:00", "02T00:00:00Z"},
			"at = '2027-01-01 03:00:00.5+01'":          {"02:00:00+02:00", "02:00:00.5Z"},
			"at = '2027-01-01T01:00:00+01:00', text=5": {`"t"`, `"5"`},
			`text = 'ü"' || char(10)`:                  {`"t"`, `"ü\"\n"`},
			"note = 'n'":                               {`"Maybe"`, `"note":"n","Maybe"`},
			"maybe = NULL":                             {`"m"`, "null"},
			"bytes = x''":                              {`"AP8="`, `""`},
			"bytes = x'01'":                            {`"AP8="`, `"AQ=="`},
			"nested = json_set(nested, '$.B', 3)":      {`"B":2`, `"B":3`},
			"tags = json_insert(tags, '$[#]', 'y')":    {`["x"]`, `["x","y"]`},
			"_json = json_set(_json, '$.Small', 4)":    {`"Small":0`, `"Small":4`},
		} {
			reset()
			r.sql("UPDATE samples SET "+set, 0, "Updated: 1")
			want := strings.Replace(storedSample, change[0], change[1], 1)
			if got := r.stored("kvtable/samples/r/a#"); got != want {
				t.Errorf("%s stores\n%s, want\n%s", set, got, want)
			}
		}
	})
}

func TestAValueThatDoesNotFitIsRefused(t *testing.T) {
	testkit.Slow(t)
	withSample(t, func(r *rig, reset func()) {
		reset()
		for set, says := range map[string]string{
			"int = 1.5":                           "fraction",
			"int = int * 2000":                    "overflows",
			"int = 'many'":                        "holds integers",
			"small = 128":                         "cannot decode",
			"uint = -1":                           "cannot decode",
			"uint = uint - 1":                     "overflows",
			"float = 1e308 * 10":                  "infinity",
			"price = price * 1.1":                 "only 15 digits",
			"long = long * 2":                     "only 15 digits",
			"price = 'cheap'":                     "no amount",
			"flag = 'true'":                       "without quotes",
			"flag = 2":                            "without quotes",
			"at = '31.01.2027'":                   "holds times",
			"at = 1700000000":                     "unixepoch",
			"text = NULL":                         "cannot be NULL",
			"text = CAST(x'ff' AS TEXT)":          "not UTF-8",
			"text = x'41'":                        "holds text",
			"bytes = 'AP8='":                      "holds blobs",
			"tags = 'x'":                          "holds JSON",
			"nested = json_set(nested, '$.C', 3)": "lacks these fields",
			"_json = json_remove(_json, '$.Unknown')": "lacks these fields",
			"_json = '{}', text = 'x'":                "either _json or",
			"_expires = '2030-01-01'":                 "cannot be set",
		} {
			r.sql("UPDATE samples SET "+set, 1, "nothing was changed", says)
		}
		if got := r.stored("kvtable/samples/r/a#"); got != storedSample {
			t.Errorf("the record is %s", got)
		}
	})
}

func TestAWriteRefusesRecordsThatNeedUpgrade(t *testing.T) {
	type price struct {
		ID    string
		Price int
	}
	id := func(p price) kvtable.Key { return kvtable.K(p.ID) }
	inCents := func(_ int, data []byte) (p price, _ error) {
		err := json.Unmarshal(data, &p)
		p.Price *= 100
		return p, err
	}
	onNode(t, func(r *rig) {
		put(r, kvtable.New("prices", id), price{"hat", 5})
		r.prepare(kvtable.New("prices", id, kvtable.Options[price]{Version: 1, Upgrade: inCents}))
		r.sql("DELETE FROM prices WHERE price < 100", 1, "nothing was changed", "migrate")
		r.sql("INSERT INTO prices VALUES ('cap', 700)", 0)
		r.selects("SELECT price, _version FROM prices WHERE _id1 = 'cap'", "700,1")
	})
}

// pairCodec stores a payment as a JSON list, or as text that is no JSON.
type pairCodec struct{ format string }

func (c pairCodec) Encode(p payment) ([]byte, error) {
	return fmt.Appendf(nil, c.format, p.ID, p.Account), nil
}

func (c pairCodec) Decode(data []byte) (p payment, err error) {
	_, err = fmt.Sscanf(string(data), c.format, &p.ID, &p.Account)
	return p, err
}

func TestWritesToATableWithACodec(t *testing.T) {
	onNode(t, func(r *rig) {
		for name, format := range map[string]string{"lists": "[%d,%d]", "texts": "%d of %d"} {
			table := kvtable.New(name, func(p payment) kvtable.Key { return kvtable.K(p.ID) },
				kvtable.Options[payment]{Codec: pairCodec{format}})
			r.prepare(table)
			put(r, table, payment{1, 1}, payment{2, 2})
			r.sql("DELETE FROM "+name+" WHERE _id1 = 2", 0, "Deleted: 1")
			r.sql("INSERT INTO "+name+" (_json) VALUES ('[3,3]')", 1, "has a Codec")
		}
		r.sql("UPDATE lists SET _json = '[1,7]'", 0)
		r.sql("UPDATE texts SET _json = '[1,7]'", 1, "no JSON")
		r.selects("SELECT _json ->> 1 FROM lists UNION ALL SELECT _json FROM texts", "7 1 of 1")
	})
}
