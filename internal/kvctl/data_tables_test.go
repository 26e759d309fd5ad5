//go:build heavy

package kvctl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

type person struct {
	Team, ID, Email string
	Age             int
}

// staff is a table whose indexes are declared in the order of their names.
type staff struct {
	*kvtable.Table[person]
	by map[string]*kvtable.Index[person]
}

func (d *desk) staff(n *kv.Node, name string, indexes ...string) staff {
	s := staff{kvtable.New(name, func(p person) kvtable.Key { return kvtable.K(p.Team, p.ID) }),
		map[string]*kvtable.Index[person]{}}
	for _, x := range indexes {
		if x == "email" {
			s.by[x] = s.Unique(x, func(p person) kvtable.Key { return kvtable.K(p.Email) })
		} else {
			s.by[x] = s.Index(x, func(p person) kvtable.Key { return kvtable.K(p.Age) })
		}
	}
	d.must(s.Prepare(d.Context(), n))
	return s
}

func (d *desk) hire(n *kv.Node, s staff, team string, count int) {
	d.must(n.Transact(d.Context(), func(tx *kv.Tx) (err error) {
		for i := range count {
			err = errors.Join(err,
				s.Put(tx, person{team, fmt.Sprint(i), fmt.Sprint(i, "@", team), 30}))
		}
		return err
	}))
}

// sound checks that each index lists that many records, and that kvtable finds nothing to repair.
func (d *desk) sound(n *kv.Node, s staff, want int) {
	d.Helper()
	for name, x := range s.by {
		if got, err := x.Count(n.Reader(d.Context()), kvtable.Query{}); got != want || err != nil {
			d.Fatalf("index %s has %d records, want %d: %v", name, got, want, err)
		}
	}
	if r, err := s.Check(d.Context(), n); r != (kvtable.Report{Records: want}) || err != nil {
		d.Fatalf("Check: %+v, %v; want %d records", r, err, want)
	}
}

func TestARecordIsCorrectedWithItsIndexes(t *testing.T) {
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n := c.Node(1)
		s := d.staff(n, "staff", "email", "age")
		d.hire(n, s, "red", 3)
		const key, set = "kvtable/staff/r/red#1#", "set -record kvtable/staff/r/red#1# "
		value := func(id, email, age string) string {
			return fmt.Sprintf(`{"Team":"red","ID":%q,"Email":%q,"Age":%s}`, id, email, age)
		}
		d.prints("scan -keys kvtable/*/r/ -contains 1@red", key+"\n")
		seen := strings.Fields(d.results("get", "-long", "-record", key))[0]
		now := d.results(strings.Fields(set + value("1", "new", "31") + " -if-version " + seen)...)
		d.kvctl("get -long "+key, 0, strings.TrimSpace(now))
		d.sound(n, s, 3)
		p, err := s.by["email"].Get(n.Reader(d.Context()), kvtable.K("new"))
		if d.must(err); p.Age != 31 {
			t.Fatal(p)
		}
		for line, says := range map[string]string{
			value("1", "x", "1") + " -if-version " + seen: "is at version",
			value("1", "2@red", "31"):                     `index "email"`,
			value("1", "x", "1.5"):                        "cannot decode",
			value("7", "x", "31"):                         "an ID cannot change",
			"{":                                           "no valid JSON",
		} {
			d.kvctl(set+line, 1, says)
			d.prints("get -record "+key, value("1", "new", "31")+"\n")
			d.sound(n, s, 3)
		}
		d.kvctl("set -record kvtable/staff/r/red#9# {}", 1, "holds nothing")
		d.prints("delete -record "+key, "1\n")
		d.sound(n, s, 2)
		d.kvctl("delete -yes -record -prefix kvtable/", 2, "for keys like")
		d.prints("delete -yes -record -prefix kvtable/*/r/red#", "2\n")
		d.sound(n, s, 0)
	})
}

func TestADeletedTenantComesBack(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n, ctx := c.Node(1), d.Context()
		s, guests := d.staff(n, "staff", "email", "age"), d.staff(n, "guests", "age")
		d.hire(n, s, "red", 600)
		d.hire(n, s, "redder", 2)
		d.hire(n, guests, "red", 2)
		d.set(n, "files/red/a")
		d.kvctl("backup yesterday", 0)
		const tenant = " kvtable/*/r/red# files/red/"
		live := d.results(strings.Fields("export" + tenant)...)
		d.prints("export -backup yesterday"+tenant, live)

		// Since then the tenant has gone, an index has another number, one is new, and somebody
		// else has taken an address.
		d.prints("delete -yes -record -prefix kvtable/*/r/red#", "602\n")
		d.prints("delete files/red/a", "1\n")
		d.must(s.DropIndex(ctx, n, "age"))
		s = d.staff(n, "staff", "email", "years", "age")
		d.must(n.Transact(ctx, func(tx *kv.Tx) error {
			return s.Put(tx, person{"blue", "1", "5@red", 1})
		}))

		d.kvctl("export -backup yesterday -out red.jsonl"+tenant, 0, "Exported: 603")
		d.kvctl("import red.jsonl", 4, "Imported: 602", `Left out: 1, because another record has `+
			`its key in the unique index "email" kvtable/staff/r/red#5#`)
		d.sound(n, s, 602)
		d.sound(n, guests, 2)
		d.kvctl("delete -record kvtable/staff/r/blue#1#", 0)
		d.kvctl("import red.jsonl", 0, "Imported: 1 Already there: 602")
		d.must(n.Transact(ctx, func(tx *kv.Tx) error {
			return s.Put(tx, person{"red", "1", "x", 1})
		}))
		d.kvctl("import red.jsonl", 4, "-overwrite would replace kvtable/staff/r/red#1#")
		d.kvctl("import -yes -overwrite red.jsonl", 0, "Imported: 603")
		d.sound(n, s, 602)
	})
}

func TestTablesMoveToAnotherCluster(t *testing.T) {
	t.Chdir(t.TempDir())
	atDesk(t, kvtest.NewGroup, 1, func(d *desk, c *kvtest.Cluster) {
		d.hire(c.Node(0), d.staff(c.Node(0), "staff", "email", "age"), "red", 5)
		all := d.results("export")
		d.write("all", all)

		n := d.elsewhere()
		d.kvctl("import -raw all", 1, "nothing was changed")
		d.kvctl("import -raw -yes all", 0, "Notes of tables, which Prepare writes anew: 3")
		notes := regexp.MustCompile(`(?m)^{"key":"kvtable/staff/[akpt]".*\n|^{"export":"end".*\n`)
		got := notes.ReplaceAllString(d.results("export"), "")
		if want := notes.ReplaceAllString(all, ""); got != want {
			d.Errorf("got %.2000q, want %.2000q", got, want)
		}
		d.sound(n, d.staff(n, "staff", "email", "age"), 5)

		n = d.elsewhere() // where the service has not run yet
		d.kvctl("import all", 0, "Imported: 5", "Keys of indexes")
		d.sound(n, d.staff(n, "staff", "email", "age"), 5)

		n = d.elsewhere() // where the indexes have other numbers
		s := d.staff(n, "staff", "age", "email")
		d.kvctl("import all", 0, "Imported: 5")
		d.sound(n, s, 5)
	})
}

// payroll is a table with an index and a sum of the ages in each team.
func (d *desk) payroll(n *kv.Node, name string, partitioned bool) (staff, *kvtable.Sum[person]) {
	s := staff{kvtable.New(name, func(p person) kvtable.Key { return kvtable.K(p.Team, p.ID) },
		kvtable.Options[person]{Partitioned: partitioned}), map[string]*kvtable.Index[person]{}}
	s.by["email"] = s.Unique("email", func(p person) kvtable.Key { return kvtable.K(p.Email) })
	ages := s.Sum("ages", func(p person) (kvtable.Key, int64) {
		return kvtable.K(p.Team), int64(p.Age)
	})
	d.must(s.Prepare(d.Context(), n))
	return s, ages
}

func (d *desk) adds(n *kv.Node, ages *kvtable.Sum[person], count, sum int64) {
	d.Helper()
	got, err := ages.Get(n.Reader(d.Context()), kvtable.K("red"))
	if got.Count != count || got.Sum != sum || err != nil {
		d.Fatalf("got %+v, %v; want %d records with the sum %d", got, err, count, sum)
	}
}

func TestSumsAndPartitionsStayRight(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n := c.Node(1)
		flat, flatAges := d.payroll(n, "flat", false)
		parted, partedAges := d.payroll(n, "parted", true)
		both := func(count, sum int64, others int) {
			t.Helper()
			d.adds(n, flatAges, count, sum)
			d.adds(n, partedAges, count, sum)
			d.sound(n, flat, int(count)+others)
			d.sound(n, parted, int(count)+others)
		}
		for _, s := range []staff{flat, parted} {
			d.hire(n, s, "red", 3)
			d.hire(n, s, "redder", 1)
		}
		d.kvctl("export -out red.jsonl kvtable/*/r/red#", 0, "Exported: 6")
		d.kvctl("backup yesterday", 0)
		d.prints("export -backup yesterday kvtable/*/r/red#",
			d.results("export", "kvtable/*/r/{red#}"))

		for _, key := range []string{"kvtable/flat/r/red#1#", "kvtable/parted/r/{red#}1#"} {
			const value = `{"Team":"red","ID":"1","Email":"1@red","Age":40}`
			d.kvctl("set -record "+key+" "+value, 0)
			d.prints("get -record "+key, value+"\n")
			d.kvctl("set -record "+key+` {"Team":"red","ID":"1","Email":"2@red","Age":1}`, 1,
				`index "email"`)
		}
		both(3, 100, 1)
		d.kvctl("delete -record kvtable/parted/r/red#1#", 1, "in braces")
		d.kvctl("import -overwrite red.jsonl", 1, "-overwrite replaces: 2.",
			"kvtable/parted/r/{red#}1#", "nothing was changed")
		d.typing(strings.NewReader(d.content("red.jsonl")), "import -overwrite -", 1, "give -yes")
		both(3, 100, 1)
		d.typing(strings.NewReader("yes\n"), "import -overwrite red.jsonl", 0, "Imported: 6")
		d.kvctl("import -overwrite red.jsonl", 0, "Imported: 6") // nothing differs any more
		d.must(n.Set(d.Context(), []byte("session"), nil, kv.TTL(time.Hour)))
		d.must(os.WriteFile("session.jsonl", []byte(d.results("export", "session")), 0o600))
		d.must(n.Persist(d.Context(), []byte("session")))
		d.kvctl("import -overwrite session.jsonl", 1, "-overwrite replaces: 1.")
		both(3, 90, 1)
		d.prints("delete -yes -record -prefix kvtable/*/r/red#", "6\n")
		both(0, 0, 1)
		d.kvctl("import red.jsonl", 0, "Imported: 6")
		both(3, 90, 1)

		n = d.elsewhere() // where the service has not run yet
		d.kvctl("import red.jsonl", 0, "Imported: 6")
		flat, flatAges = d.payroll(n, "flat", false)
		parted, partedAges = d.payroll(n, "parted", true)
		both(3, 90, 0)

		n = d.elsewhere() // where an index has the name of the sum, and a table the other layout
		other := d.staff(n, "flat", "ages")
		d.payroll(n, "parted", false)
		d.kvctl("import red.jsonl", 4, "Imported: 3", "Left out: 3, because the key does not fit")
		d.sound(n, other, 3)
	})
}

// elsewhere puts a new, empty store behind the first address.
func (d *desk) elsewhere() *kv.Node {
	n, err := kv.Open(d.Context(), kv.Options{})
	d.must(err)
	d.Cleanup(func() { d.must(n.Close()) })
	d.serve("n1", deskAdmin(n))
	d.env["KVCTL_ADDR"] = "http://n1"
	return n
}

func TestDeadJobsAreListedRetriedAndDeleted(t *testing.T) {
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n, q := c.Node(0), kvqueue.New[string]("mails", kvqueue.Options{Tries: 2, Remember: -1})
		ctx, stop := context.WithCancel(d.Context())
		var working sync.WaitGroup
		defer working.Wait()
		defer stop()
		var tries atomic.Int64
		working.Go(func() {
			_ = q.Work(ctx, n, 1, func(context.Context, *kvqueue.Job[string]) error {
				tries.Add(1)
				return errors.New("no\x1b[2J way")
			})
		})
		put := func(value string) {
			d.must(n.Transact(ctx, func(tx *kv.Tx) error {
				return q.Put(tx, value, kvqueue.Unique(value))
			}))
		}
		settles := func(want int64) {
			t.Helper()
			if time.Sleep(time.Minute); tries.Load() != want {
				t.Fatalf("%d tries, want %d", tries.Load(), want)
			}
		}
		put("a")
		put("b")
		put("c")
		settles(6)
		first := strings.Split(d.results("jobs", "-limit", "1"), "\t")
		if first[0] != "mails" || strings.Join(first[3:], " ") != `2 "no\x1b[2J way" "\"a\""`+"\n" {
			t.Fatalf("%q", first)
		}
		d.kvctl("jobs retry mails other "+first[1], 4, "IDs that no dead job of mails has: 1")
		put("a") // the job has its Unique key again
		settles(8)
		d.prints("jobs delete mails "+first[1], "1\n")
		d.kvctl("jobs retry -all mails", 1, "Dead jobs to retry: 2")
		d.prints("jobs retry -all -yes mails", "2\n")
		settles(12)
		d.typing(strings.NewReader(d.results("export", "kvqueue/*/d/")), "import -", 4,
			"Left out: 2, because the key belongs to a queue")
		d.prints("jobs delete -all -yes mails", "2\n")
		d.prints("jobs mails", "")
	})
}

func TestRecordsThatWouldHarmTheirTableAreRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n, ctx := c.Node(1), d.Context()
		want := func(status int, line, text string) {
			var b strings.Builder
			got := runLine(ctx, d.console(strings.NewReader(""), &b, &b), strings.Split(line, " "))
			if got != status || !strings.Contains(b.String(), text) {
				t.Errorf("%s: exit status %d, and\n%s", line, got, &b)
			}
		}
		s := d.staff(n, "staff", "age")
		d.hire(n, s, "red", 2)
		want(0, "export -out staff.jsonl kvtable/staff/r/", "")
		const set = "set -record kvtable/staff/r/red#1# "
		want(1, set+`{"Team":"red","ID":"7","Email":"x","Age":1}`, "an ID cannot change")
		want(1, set+`{"Team":"red","ID":"1","Email":"x","Age":"old"}`, "cannot decode")

		// Since the export, the table has got a unique index, and another record has the key.
		want(0, "delete -record kvtable/staff/r/red#1#", "")
		s = d.staff(n, "staff", "age", "email")
		d.must(n.Transact(ctx, func(tx *kv.Tx) error {
			return s.Put(tx, person{"blue", "1", "1@red", 1})
		}))
		want(4, "import staff.jsonl", "Left out: 1")
		d.sound(n, s, 2)
	})
}
