//go:build heavy

package kvctl

import (
	"fmt"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/kvtable"
)

type invoice struct {
	Tenant string
	No     int64
}

// invoices are numbered by a sequence.
type invoices struct {
	*kvtable.Table[invoice]
	d       *desk
	n       *kv.Node
	numbers *kvtable.Sequence
}

func (d *desk) invoices(n *kv.Node, partitioned bool) invoices {
	t := kvtable.New("invoices", func(i invoice) kvtable.Key { return kvtable.K(i.Tenant, i.No) },
		kvtable.Options[invoice]{Partitioned: partitioned})
	numbers := kvtable.NewSequence("numbers", t)
	d.must(t.Prepare(d.Context(), n))
	return invoices{t, d, n, numbers}
}

func (v invoices) issue(tenant string) int64 {
	v.d.Helper()
	no, err := kv.TransactValue(v.d.Context(), v.n, func(tx *kv.Tx) (int64, error) {
		no, err := v.numbers.Next(tx, kvtable.K(tenant))
		if err != nil {
			return 0, err
		}
		return no, v.Insert(tx, invoice{tenant, no})
	})
	v.d.must(err)
	return no
}

func (v invoices) issues(tenant string, want int64) {
	v.d.Helper()
	if got := v.issue(tenant); got != want {
		v.d.Fatalf("%s gets the number %d, want %d", tenant, got, want)
	}
}

func TestNoRewindOrImportLowersASequence(t *testing.T) {
	const tables = " -table invoices -table numbers"
	for i, line := range []string{
		"rewind -yes monday -tenant zoë", "rewind -yes monday" + tables,
		"rewind -yes monday -prefix kvtable/", "rewind -yes monday -tenant zoë" + tables,
		"import -yes -overwrite all", "import all", "import -raw -yes -overwrite all",
	} {
		t.Run(line, func(t *testing.T) {
			alone(t, func(d *desk, n *kv.Node) {
				v := d.invoices(n, i%2 == 0)
				v.issues("zoë", 1)
				d.kvctl("backup monday", 0)
				d.kvctl("export -out all", 0)
				v.issues("zoë", 2)
				v.issues("new", 1)
				d.kvctl("delete -yes -record -prefix kvtable/invoices/r/", 0)
				d.kvctl(line, 0)
				d.prints("count kvtable/invoices/r/", "1\n")
				v.issues("zoë", 3)
				v.issues("new", 2)
			})
		})
	}
}

func TestARewindRaisesASequence(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		v := d.invoices(n, true)
		v.issues("acme", 1)
		v.issues("acme", 2)
		d.kvctl("delete -yes -record -prefix kvtable/invoices/r/", 0)
		d.kvctl("backup monday", 0)
		d.kvctl("delete -yes -record -prefix kvtable/numbers/r/", 0)
		v.issues("acme", 1)
		d.kvctl("rewind -yes -tenant acme monday", 0, "numbers 0 1 0 0")
		v.issues("acme", 3)
		d.kvctl("rewind -yes -tenant acme monday", 0, "numbers 0 0 0 1", "give none twice: 1.")

		// The sequence of a tenant that the backup lacks must not hide what would be deleted.
		v.issues("later", 1)
		d.kvctl("rewind -yes -tenant acme -tenant later monday", 4, "has nothing of -tenant later")
	})
}

// An import with -raw copies the keys of a table that no program uses.
func TestACopiedKeyDoesNotLowerASequence(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		v := d.invoices(n, false)
		v.issues("acme", 1)
		key := []byte("kvtable/numbers/r/acme#invoices#")
		earlier, err := n.Get(d.Context(), key)
		d.must(err)
		v.issues("acme", 2)
		cl, err := client.ConnectData(d.Context(), d.console(nil, nil, nil))
		d.must(err)
		w := admin.Write{Action: admin.Import, Overwrite: true}
		w.Add(admin.Entry{Key: key, Value: earlier})
		_, err = cl.Write(d.Context(), w)
		d.must(err)
		d.kvctl("get "+string(key), 0, `"Last":2`)
	})
}

func TestARecordThatOnlyLooksLikeASequenceIsRewound(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		write := func(last int) {
			for id, further := range map[string]string{"other#t#": "", "a#t#": `,"More":1`} {
				value := fmt.Sprintf(`1 0 $ {"Scope":"a#","Table":"t","Last":%d%s}`, last, further)
				d.must(n.Set(d.Context(), []byte("kvtable/x/r/"+id), []byte(value)))
			}
		}
		write(1)
		d.kvctl("backup monday", 0)
		write(2)
		d.kvctl("rewind -yes -no-review -table x monday", 0, "Written: 2")
		d.prints(`count -contains "Last":1`, "2\n")
	})
}
