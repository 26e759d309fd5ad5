//go:build heavy

package kvctl

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

func (d *desk) put(n *kv.Node, s staff, people ...person) {
	d.Helper()
	d.must(n.Transact(d.Context(), func(tx *kv.Tx) (err error) {
		for _, p := range people {
			err = errors.Join(err, s.Put(tx, p))
		}
		return err
	}))
}

// alone runs f with a standalone node, in an empty directory.
func alone(t *testing.T, f func(*desk, *kv.Node)) {
	t.Chdir(t.TempDir())
	kvtest.Bubble(t, func(t *testing.T) {
		d := newDesk(t)
		f(d, d.elsewhere())
	})
}

func TestRewindOfATenant(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n, ctx := c.Node(1), d.Context()
		s := d.staff(n, "staff", "email", "age")
		parted, ages := d.payroll(n, "parted", true)
		for _, table := range []staff{s, parted} {
			d.hire(n, table, "red", 4)
			d.hire(n, table, "redder", 1)
		}
		d.set(n, "files/red/a")
		mails := kvqueue.New[string]("mails", kvqueue.Options{})
		d.must(n.Transact(ctx, func(tx *kv.Tx) error {
			return errors.Join(mails.Put(tx, "a", kvqueue.Lane("red")),
				mails.Put(tx, "b", kvqueue.Lane("redder")))
		}))
		d.kvctl("backup monday", 0)

		d.prints("delete -yes -record -prefix kvtable/parted/r/{red#}", "4\n")
		d.prints("delete -record kvtable/staff/r/red#0# kvtable/staff/r/red#1#", "2\n")
		d.must(s.DropIndex(ctx, n, "age"))
		s = d.staff(n, "staff", "email", "years")
		d.put(n, s, person{"red", "2", "2@red", 31}, person{"red", "9", "0@red", 1},
			person{"redder", "0", "1@red", 77})
		d.set(n, "files/red/b")
		d.set(n, "files/redder/a")

		const rewind = "rewind -tenant red -table staff -table parted -prefix files/red/ monday"
		before := d.results("export")
		d.kvctl(rewind, 1, "add change delete stay table parted 4 0 0 0 table staff 2 1 1 1 "+
			"other keys 0 0 1 1", "belong to a schedule: 1.",
			"nothing was changed")
		d.kvctl(rewind+" -dry-run -only-add", 0, "staff 2 0 0 3 other keys 0 0 0 2")
		d.kvctl("rewind -dry-run -tenant red -table staff -table stuff monday", 0,
			"stay table staff 2 1 1 1 Table stuff has no such record")
		d.kvctl("rewind -yes -prefix files/redder/ monday", 4, "the backup has no record or key")
		d.prints("export", before)

		d.kvctl(rewind+" -yes", 4, "Written: 6 Deleted: 2 Left out: 1, because another record has "+
			`its key in the unique index "email" kvtable/staff/r/red#1#`, "checked table staff")
		d.sound(n, s, 4)
		d.sound(n, parted, 5)
		d.adds(n, ages, 4, 120)
		d.prints("scan -keys files/", "files/red/a\nfiles/redder/a\n")
		d.kvctl("get kvtable/staff/r/redder#0#", 0, `"Age":77`)

		d.put(n, s, person{"redder", "0", "free", 77})
		d.kvctl(rewind+" -yes", 0, "Written: 1 Deleted: 0")
		d.kvctl(rewind, 0, "staff 0 0 0 4", "Written: 0")
		d.sound(n, s, 5)
	})
}

// However the keys of a table have gone, each way back leaves it whole in the running program.
func TestADeletedTableComesBack(t *testing.T) {
	testkit.Slow(t)
	const rewind = "rewind -yes -table t monday"
	for _, c := range []struct {
		partitioned bool
		lost, line  string
	}{
		{false, "", rewind}, {true, "", rewind}, {false, "r/", rewind}, {true, "s/{1", rewind},
		{true, "i/", rewind}, {false, "c/", rewind},
		{false, "", "import all"}, {true, "", "import records"}, {true, "s/", "import records"},
		{false, "m/", "import records"},
		{true, "", "import -raw -yes all"}, {false, "", "import -raw -yes records"},
	} {
		t.Run(c.lost+" "+c.line, func(t *testing.T) {
			alone(t, func(d *desk, n *kv.Node) {
				s, ages := d.payroll(n, "t", c.partitioned)
				d.hire(n, s, "red", 3)
				d.kvctl("backup monday", 0)
				d.kvctl("export -out all", 0)
				d.kvctl("export -out records kvtable/t/r/", 0)
				d.kvctl("delete -yes -prefix kvtable/t/"+c.lost, 0)
				d.kvctl(c.line, 0)
				d.put(n, s, person{"red", "3", "3@red", 1})
				d.adds(n, ages, 4, 91)
				d.sound(n, s, 4)
				err := n.Transact(d.Context(), func(tx *kv.Tx) error {
					return s.Put(tx, person{"blue", "1", "1@red", 1})
				})
				if !errors.Is(err, kvtable.ErrTaken) {
					d.Fatalf("got %v, want ErrTaken", err)
				}
			})
		})
	}
}

func TestADeletedTableGetsTheIndexesOfToday(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		d.hire(n, d.staff(n, "staff", "email"), "red", 2)
		d.kvctl("backup monday", 0)
		n = d.elsewhere()
		s := d.staff(n, "staff", "age")
		d.kvctl("delete -yes -prefix kvtable/", 0)
		d.put(n, s, person{"blue", "1", "1@red", 1}) // without index entries
		d.kvctl("rewind -yes -tenant red -table staff monday", 0, "lacks its indexes", "Written: 2")
		d.sound(n, s, 3)
	})
}

func TestATableComesBackWhileTheServiceIsStopped(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		d.hire(n, d.staff(n, "staff", "email", "age"), "red", 2)
		d.kvctl("backup monday", 0)
		d.kvctl("export -out records kvtable/staff/r/", 0)
		d.kvctl("export -out some kvtable/staff/i/email/ kvtable/staff/r/", 0)
		for line, status := range map[string]int{"rewind -yes -table staff monday": 4,
			"import -raw -yes records": 0, "import -raw -yes some": 0} {
			n = d.elsewhere()
			d.kvctl(line, status, "No running program has checked the indexes of table staff")
			s := d.staff(n, "staff", "email", "age")
			time.Sleep(time.Second)
			d.sound(n, s, 2)
		}
		n = d.elsewhere()
		parted, _ := d.payroll(n, "staff", true)
		d.hire(n, parted, "red", 1)
		d.kvctl("rewind -yes -table staff monday", 1, "partitioned in only one")
		d.sound(n, parted, 1)
	})
}

func TestRewindUndoesASwapOfUniqueKeys(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		s := d.staff(n, "staff", "email")
		d.hire(n, s, "red", 4)
		then := d.results("export")
		d.kvctl("backup monday", 0)
		d.put(n, s, person{"red", "0", "x", 1}, person{"red", "1", "0@red", 1},
			person{"red", "2", "1@red", 1}, person{"red", "0", "2@red", 1},
			person{"red", "3", "y", 1}, person{"blue", "0", "3@red", 1})
		d.kvctl("rewind -yes -tenant red -table staff monday", 4, "Written: 3", "Left out: 1",
			"delete them with `kvctl delete -record`")
		d.kvctl("get kvtable/staff/r/red#3#", 0, `"Email":"y"`)
		d.sound(n, s, 5)
		d.kvctl("rewind -yes -table staff monday", 0, "Written: 1 Deleted: 1")
		d.prints("export", then)
	})
}

func TestRewindOfPrefixesAndOtherTenants(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		for _, key := range []string{"kvtable/a/r/!b42#x#", "kvtable/a/r/42#", "kvtable/a/r/421#",
			"kvtable/a/r/!u000000000000000000000000000000ff#", "kvtable/b/r/a%20b#"} {
			d.must(n.Set(d.Context(), []byte(key), []byte("1 0 $ {}")))
		}
		d.kvctl("set k/brief 1 -ttl 1m", 0)
		d.kvctl("set k/long 1 -ttl 1h", 0)
		d.kvctl("set -yes kvlock:a 1", 0)
		d.kvctl("backup monday", 0)
		time.Sleep(time.Minute)
		d.kvctl("set k/long 1", 0)
		d.kvctl("delete -yes kvlock:a", 0)
		d.kvctl("rewind -yes -prefix k monday", 0, "other keys 0 1 0 0", "do not return: 1")
		d.kvctl("get -long k/long", 0, "T01:00:")
		d.prints("count kvlock: k/brief", "0\n")
		d.kvctl("rewind -tenant 42 -table a monday", 0, "a 0 0 0 2")
		d.kvctl("rewind -tenant 00000000-0000-0000-0000-0000000000ff -table a monday", 0,
			"a 0 0 0 1")
		d.kvctl(`rewind -quoted -tenant "a\x20b" -table b monday`, 0, "b 0 0 0 1")
		d.kvctl("rewind monday", 2, "give -tenant")
		d.kvctl("rewind -tenant= monday", 2, "is empty")
		d.kvctl("rewind -table * monday", 2, "no name of a table")
	})
}

func TestRewindGoesOnAfterABreak(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		value := bytes.Repeat([]byte("x"), admin.FullBytes) // each is a page, and a write
		for i := range 4 {
			d.must(n.Set(d.Context(), fmt.Append(nil, "k/", i), value))
		}
		stop := d.archive(n)
		time.Sleep(time.Second)
		stop()
		d.prints("delete k/0 k/3", "2\n")

		// The first answer with entries breaks off, and the operator interrupts the second write.
		ctx, interrupt := context.WithCancel(d.Context())
		defer interrupt()
		var reads, writes int
		d.serve("n1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			reads += countIf(strings.HasSuffix(r.URL.Path, "/read"))
			if reads == 1 {
				w = &breaking{w, admin.FullBytes * 2}
			}
			writes += countIf(strings.HasSuffix(r.URL.Path, "/write"))
			if writes == 2 && ctx.Err() == nil {
				interrupt()
				return
			}
			deskAdmin(n).ServeHTTP(w, r)
		}))
		var out strings.Builder
		line := strings.Fields("rewind -yes -prefix k/ -at latest archive")
		status := runLine(ctx, d.console(nil, &out, &out), line)
		_, at, _ := strings.Cut(out.String(), "repeat the command with -at ")
		words := strings.Join(strings.Fields(out.String()), " ")
		if status != 1 || at == "" || !strings.Contains(words, "trying again") ||
			!strings.Contains(words, "other keys 2 0 0 2") {
			d.Fatalf("got the exit status %d, and\n%s", status, &out)
		}
		d.kvctl("rewind -yes -prefix k/ archive -at "+strings.TrimSpace(at), 0, "keys 1 0 0 3")
		d.prints("count k/", "4\n")
	})
}

// breaking is an answer that ends after some bytes.
type breaking struct {
	http.ResponseWriter
	left int
}

func (b *breaking) Unwrap() http.ResponseWriter { return b.ResponseWriter }

func (b *breaking) Write(p []byte) (int, error) {
	b.left -= len(p)
	if b.left < 0 {
		return 0, io.ErrClosedPipe
	}
	return b.ResponseWriter.Write(p)
}

func TestArchivesInBuckets(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		d.set(n, "a")
		stop := d.archive(n)
		time.Sleep(time.Second)
		stop()
		for _, line := range []string{"moments", "verify", "get a -at latest -backup",
			"rewind -prefix a -at latest", "restore -to n1 -at latest"} {
			d.kvctl(line+" s3://b/p", 1, "contrib/s3archive/cmd/kvctl")
			var out strings.Builder
			c := d.console(strings.NewReader(""), &out, &out)
			store := kvarchive.Dir("archive")
			c.Buckets = func(string) (kvarchive.Store, error) { return store, nil }
			runLine(d.Context(), c, strings.Fields(line+" s3://b/p"))
			if !strings.Contains(out.String(), "imeline") {
				d.Errorf("%s has not read the archive:\n%s", line, &out)
			}
		}
	})
}

// What a slip selects is not deleted, even if the backup has the rest of the selection.
func TestRewindRefusesANameThatTheBackupLacks(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		old := d.staff(n, "old")
		d.hire(n, old, "red", 1)
		d.kvctl("backup monday", 0)
		d.hire(n, old, "blue", 1)
		d.hire(n, d.staff(n, "new"), "red", 1)
		d.set(n, "files/a")
		before := d.results("export")
		for _, slip := range [][2]string{{"-table old", "-table new"},
			{"-tenant red -table old", "-tenant blue"},
			{"-tenant red -table old", "-prefix files/"},
			{"-tenant red -table old", "-table new"}} {
			d.kvctl("rewind -yes monday "+slip[0]+" "+slip[1], 4, "has nothing of "+slip[1])
			d.kvctl("rewind -yes -only-add monday "+slip[0]+" "+slip[1], 0)
		}
		d.prints("export", before)
	})
}

// ofShop is a transport of the cluster "shop".
type ofShop struct{ transport.Transport }

func (ofShop) ClusterID() string { return "shop" }

func TestRewindRefusesABackupOfAnotherCluster(t *testing.T) {
	t.Chdir(t.TempDir())
	shop := func(t testing.TB, nodes int, _ ...kvtest.Option) *kvtest.Cluster {
		return kvtest.NewGroup(t, nodes,
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.Transport = ofShop{o.Transport} }))
	}
	atDesk(t, shop, 1, func(d *desk, c *kvtest.Cluster) {
		d.set(c.Node(0), "k/theirs")
		d.kvctl("backup monday", 0)
		d.kvctl("rewind -prefix k/ monday", 0)
		d.set(d.elsewhere(), "k/ours")
		d.kvctl("rewind -yes -prefix k/ monday", 1, `of cluster "shop"`, "-other-cluster")
		d.prints("scan -keys k/", "k/ours\n")
		d.kvctl("rewind -yes -other-cluster -prefix k/ monday", 0)
		d.prints("scan -keys k/", "k/theirs\n")
	})
}

type product struct {
	Shop, ID     string
	Price, Cents int64 `json:",omitempty"`
}

// shop starts a program with a version of the table "products".
func (d *desk) shop(n *kv.Node, o kvtable.Options[product]) *kvtable.Table[product] {
	t := kvtable.New("products", func(p product) kvtable.Key { return kvtable.K(p.Shop, p.ID) }, o)
	d.must(t.Prepare(d.Context(), n))
	return t
}

func TestRecordsOfAForgottenVersionAreRefused(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		write := func(table *kvtable.Table[product], p product) {
			d.must(n.Transact(d.Context(), func(tx *kv.Tx) error { return table.Put(tx, p) }))
		}
		write(d.shop(n, kvtable.Options[product]{}), product{"acme", "hat", 5, 0})
		d.kvctl("backup monday", 0)
		d.kvctl("export -out monday.jsonl", 0)
		const rewind = "rewind -yes -tenant acme -table products monday"
		refused := func(why string) {
			t.Helper()
			before := d.results("export")
			d.kvctl(rewind, 4, "Refused: 1, because "+why, "nothing was changed")
			d.kvctl("import monday.jsonl", 4, "Left out: 1, because "+why)
			d.prints("export", before)
		}

		n = d.elsewhere()
		d.must(n.Set(d.Context(), []byte("kvtable/products/r/acme#cap#"), []byte("1 1 $ {}")))
		refused("it has version 0, the table has version 1, and no running program")

		n = d.elsewhere()
		write(d.shop(n, kvtable.Options[product]{Version: 1}), product{"acme", "cap", 0, 900})
		refused("it has version 0, and the service has version 1 and no Options.Upgrade")
		d.kvctl(rewind+" -no-review", 0, "Written: 1 Deleted: 1")

		var failure error
		n = d.elsewhere()
		products := d.shop(n, kvtable.Options[product]{Version: 1,
			Upgrade: func(_ int, data []byte) (p product, _ error) {
				err := json.Unmarshal(data, &p)
				return product{p.Shop, p.ID, 0, 100 * p.Price}, cmp.Or(failure, err)
			}})
		failure = errors.New("too old")
		refused("the service cannot decode it: too old")
		failure = nil
		d.kvctl(rewind, 0, "Written: 1")
		hat, err := products.Get(n.Reader(d.Context()), kvtable.K("acme", "hat"))
		if hat.Cents != 500 {
			t.Errorf("got %v, %v; want 500 cents", hat, err)
		}
	})
}

func TestImportOfAnEditedExport(t *testing.T) {
	testkit.Slow(t)
	alone(t, func(d *desk, n *kv.Node) {
		s, ages := d.payroll(n, "staff", true)
		d.hire(n, s, "red", 5)
		for range 8 { // programs that only read the table, and know only its unique index
			reader := kvtable.New("staff",
				func(p person) kvtable.Key { return kvtable.K(p.Team, p.ID) },
				kvtable.Options[person]{Partitioned: true})
			reader.Unique("email", func(p person) kvtable.Key { return kvtable.K(p.Email) })
			d.must(reader.Prepare(d.Context(), n))
		}
		all := d.results("export")
		edit := func(pairs ...string) {
			d.write("edited", strings.NewReplacer(pairs...).Replace(all))
		}

		edit(`Age\":30`, `Age\":3`, `Email\":\"1@red`, `Email\":\"0@red`,
			`Email\":\"2@red\"`, `Email\":2`, `ID\":\"3`, `ID\":\"7`)
		d.kvctl("import -yes -overwrite edited", 4, "Imported: 2", "cannot decode it", "another ID",
			"unique index")
		d.adds(n, ages, 5, 96)
		d.sound(n, s, 5)

		// The service is stopped, and its table has the indexes of the export.
		for _, line := range []string{"import -yes -overwrite edited", "import -raw -yes edited"} {
			edit(`Age\":30`, `Age\":3`)
			n = d.elsewhere()
			if !strings.Contains(line, "-raw") {
				d.write("all", all)
				d.kvctl("import -raw -yes all", 0)
				d.kvctl("delete -yes kvtable/staff/m/", 0)
			}
			d.kvctl(line, 0, "No running program has checked")
			s, ages = d.payroll(n, "staff", true)
			d.adds(n, ages, 5, 15)
			d.sound(n, s, 5)
		}
	})
}
