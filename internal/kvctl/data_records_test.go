//go:build heavy

package kvctl

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

type sale struct {
	Tenant string
	ID     uint64
	Email  string
	Cents  int64
	Note   string
	Tags   []string
	Lines  [][]int64
	Placed time.Time
}

var oddTexts = []string{"", "007", "=1+1", `"a",\n\.`, "two\r\nlines\t\x01\x02\x1b", " $ {", "<&>",
	"山田\u2028😀\ufeff", "null"}

// someSales have large numbers, odd text and nested lists. They are in the order of their IDs.
func someSales(count int) (all []sale) {
	for i := range count {
		s := sale{Tenant: []string{"acme", "acme corp", "zed"}[i*3/count],
			ID: math.MaxUint64 - uint64(count-i), Cents: 1<<53 + int64(i),
			Note: oddTexts[i%len(oddTexts)], Tags: oddTexts[:i%4],
			Lines:  [][]int64{{int64(i), math.MinInt64}, {}, {int64(i % 5)}},
			Placed: time.Date(2027, time.Month(1+i%3), 1, 0, 0, i, 0, time.UTC)}
		s.Email = fmt.Sprint([]string{"ann", "bob"}[i%2], "@", s.Tenant, ".example")
		all = append(all, s)
	}
	return all
}

func (d *desk) sales(n *kv.Node, name string, partitioned bool) *kvtable.Table[sale] {
	t := kvtable.New(name, func(s sale) kvtable.Key { return kvtable.K(s.Tenant, s.ID) },
		kvtable.Options[sale]{Partitioned: partitioned})
	t.Index("email", func(s sale) kvtable.Key { return kvtable.K(s.Tenant, s.Email) })
	d.must(t.Prepare(d.Context(), n))
	return t
}

func loadAll[T any](d *desk, n *kv.Node, t *kvtable.Table[T], values ...T) {
	d.Helper()
	_, err := t.Load(d.Context(), n, func(yield func(T, error) bool) {
		slices.Values(values)(func(v T) bool { return yield(v, nil) })
	})
	d.must(err)
}

// rowsOf is the function of Example_loadJSONLines.
func rowsOf[T any](file io.Reader) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for in := json.NewDecoder(file); ; {
			var text json.RawMessage
			var row T
			err := in.Decode(&text)
			if err == nil && !utf8.Valid(text) { // json would store U+FFFD
				err = fmt.Errorf("the row before byte %d is not UTF-8", in.InputOffset())
			} else if err == nil {
				strict := json.NewDecoder(bytes.NewReader(text))
				strict.DisallowUnknownFields()
				strict.UseNumber() // or a large integer in an any is rounded
				err = strict.Decode(&row)
			}
			if err == io.EOF || !yield(row, err) || err != nil {
				return
			}
		}
	}
}

// loadsAs loads a file into an empty table, and compares that.
func loadsAs[T any](d *desk, n *kv.Node, t *kvtable.Table[T], file string, want []T) {
	d.Helper()
	_, err := t.Load(d.Context(), n, rowsOf[T](strings.NewReader(d.content(file))))
	d.must(err)
	var got []T
	for v, err := range t.All(n.Reader(d.Context()), kvtable.Query{}) {
		d.must(err)
		got = append(got, v)
	}
	if !reflect.DeepEqual(got, want) {
		d.Errorf("%s: got %d records, want %d, or others:\n%.2000v", file, len(got), len(want), got)
	}
}

func (d *desk) content(file string) string {
	d.Helper()
	b, err := os.ReadFile(file)
	d.must(err)
	return string(b)
}

// hasLines checks which files a directory has, and how many lines each.
func (d *desk) hasLines(dir, want string) {
	d.Helper()
	list, err := os.ReadDir(dir)
	d.must(err)
	var got []string
	for _, f := range list {
		lines := strings.Count(d.content(dir+"/"+f.Name()), "\n")
		got = append(got, fmt.Sprint(f.Name(), ":", lines))
	}
	if strings.Join(got, " ") != want {
		d.Errorf("%s: got %s, want %s", dir, got, want)
	}
}

func TestExportedRecordsLoadAsTheyWere(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n, want := c.Node(0), someSales(30)
		loadAll(d, n, d.sales(n, "sales", true), want...)
		loadAll(d, n, d.sales(n, "sales.old", false), want[:15]...)
		d.sales(n, "unused", false)
		d.set(n, "plain")
		d.kvctl("backup monday", 0)
		d.archiveOneCut(n)
		for dir, from := range map[string]string{"live": "", "backup": " -backup monday",
			"cut": " -backup archive -at latest"} {
			d.kvctl("export -records -out "+dir+from, 0, "sales.jsonl: 30", "Exported: 45")
			d.hasLines(dir, "sales.jsonl:30 sales.old.jsonl:15 unused.jsonl:0")
			d.kvctl("export -records -tenant zed -out zed-"+dir+from, 0)
			d.hasLines("zed-"+dir, "sales.jsonl:10 sales.old.jsonl:0 unused.jsonl:0")
			d.kvctl("export -records -tenant acme -out c"+from, 2, "-table sales.old -table sales")
		}
		d.must(os.Mkdir("empty", 0o700))
		d.kvctl("export -records -table sales -tenant zed -tenant acme -out empty/", 0)
		d.hasLines("empty", "sales.jsonl:20")
		d.kvctl("export -records -out empty", 1, "overwrites nothing")
		d.kvctl("export -records -table sails -out a", 4, "no table sails")
		d.kvctl("export -records -tenant acne -out b", 4, "such a tenant")
		d.kvctl("export -records -backup nowhere -out c", 1)
		for _, line := range []string{"-records", "-table sales -out c", "-records -out c kvtable/",
			"-records -table ../x -out c"} {
			d.kvctl("export "+line, 2)
		}
		if left, _ := os.ReadDir("."); slices.ContainsFunc(left, func(f os.DirEntry) bool {
			return f.Name() == "c" || strings.Contains(f.Name(), "partial")
		}) {
			d.Errorf("wrong: a failed export has left one of %v", left)
		}

		other := d.elsewhere()
		for _, dir := range []string{"live", "backup", "cut"} {
			loadsAs(d, other, d.sales(other, dir, false), dir+"/sales.jsonl", want)
		}
	})
}

// A nightly copy must lose the rows of a table that has been emptied.
func TestAnEmptyTableWithoutAnIndexGetsItsFile(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		d.staff(n, "plain")
		d.kvctl("backup monday", 0)
		for i, flags := range []string{"", " -table plain", " -table plain -backup monday"} {
			d.kvctl(fmt.Sprint("export -records -out ", i, flags), 0)
			d.hasLines(fmt.Sprint(i), "plain.jsonl:0")
		}
	})
}

func TestRowsOfChangesNoValue(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		type row struct {
			ID    string
			Extra any
		}
		table := kvtable.New("rows", func(r row) kvtable.Key { return kvtable.K(r.ID) })
		for line, refused := range map[string]bool{`{"ID":"a","Extra":[12,9.90]}`: false,
			`{"ID":"b","Extra":1234567890123456789}`: true, "{\"ID\":\"b\xe4r\"}": true} {
			_, err := table.Load(d.Context(), n, rowsOf[row](strings.NewReader(line)))
			if (err != nil) != refused {
				d.Errorf("%q: got %v", line, err)
			}
		}
	})
}

// textCodec stores a text as it is.
type textCodec struct{}

func (textCodec) Encode(s string) ([]byte, error) { return []byte(s), nil }
func (textCodec) Decode(b []byte) (string, error) { return string(b), nil }

func TestATableThatHoldsNoJSONIsLeftOut(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		for name, texts := range map[string][]string{"indented": {"{\n \"a\": \" \"\n}\n"},
			"raw": {"1", "no JSON", "true"}} {
			loadAll(d, n, kvtable.New(name, func(s string) kvtable.Key { return kvtable.K(s) },
				kvtable.Options[string]{Codec: textCodec{}}), texts...)
		}
		d.kvctl("export -records -out all", 4, "table raw is left out", "own codec", "Exported: 1")
		d.hasLines("all", "indented.jsonl:1")
		if d.content("all/indented.jsonl") != "{\"a\":\" \"}\n" {
			d.Errorf("got %q", d.content("all/indented.jsonl"))
		}
	})
}

func TestRecordsThatNeedUpgradeAreNamed(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		loadAll(d, n, d.shop(n, kvtable.Options[product]{}), product{"acme", "hat", 5, 0})
		d.kvctl("backup monday", 0)
		products := d.shop(n, kvtable.Options[product]{Version: 1,
			Upgrade: func(int, []byte) (product, error) { return product{"acme", "hat", 0, 500}, nil }})
		d.kvctl("backup tuesday", 0)
		check := func(from string, status int, says ...string) {
			d.Helper()
			d.kvctl("export -records -out out"+from, status, says...)
			d.hasLines("out", "products.jsonl:1")
			d.must(os.RemoveAll("out"))
			says = append(says, "hat")
			d.kvctl("scan -csv -limit 1 kvtable/products/"+from, status, says...)
			d.kvctl("get -record kvtable/products/r/acme#hat#"+from, status, says...)
		}
		const old = "table products has version 1, but records of version 0"
		check("", 4, old, "migration")
		check(" -backup tuesday", 4, old)
		check(" -backup monday", 0)
		rewrite := kvtable.NewMigration("rewrite", products, products.Put)
		d.must(products.Prepare(d.Context(), n))
		for began := time.Now(); ; time.Sleep(time.Second) {
			done, err := rewrite.Done(n.Reader(d.Context()))
			d.must(err)
			if done {
				break
			}
			if time.Since(began) > time.Hour {
				d.Fatal("the migration is not done")
			}
		}
		check("", 0)
	})
}

func TestExactCSV(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		d.put(n, d.staff(n, "staff"), person{"", "007", "=1+1", -3})
		d.prints("scan -csv -exact kvtable/staff/", `"(key)","Team","ID","Email","Age"`+"\n"+
			`"kvtable/staff/r/#007#","","007","=1+1",-3`+"\n")
		d.kvctl("scan -exact kvtable/staff/", 2, "-csv")
	})
}

func TestAnIndexIsDropped(t *testing.T) {
	testkit.Slow(t)
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n := c.Node(0)
		for name, partitioned := range map[string]bool{"staff": true, "guests": false} {
			s, ages := d.payroll(n, name, partitioned)
			d.hire(n, s, "red", 3)
			d.kvctl("drop-index "+name+" email", 1, "unique", "nothing was changed")
			d.sound(n, s, 3)
			d.kvctl("drop-index -yes "+name+" email", 0, "Dropped")
			d.kvctl("drop-index "+name+" email", 0, "Dropped")
			d.prints("count kvtable/"+name+"/i/ kvtable/"+name+"/u/", "0\n")
			d.prints("count kvtable/"+name+"/r/", "3\n")
			d.adds(n, ages, 3, 90)
			d.kvctl("drop-index -yes "+name+" ages", 0)
			if _, err := ages.Get(n.Reader(d.Context()), kvtable.K("red")); err == nil ||
				errors.Is(err, kv.ErrNotFound) {
				d.Errorf("the dropped sum: got %v", err)
			}
		}
		d.kvctl("drop-index staff emial", 4, "no index emial")
		d.kvctl("drop-index stuff email", 4)
		d.kvctl("drop-index staff a/b", 2)
	})
}
