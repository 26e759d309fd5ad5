package catchup

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

// Data describes the table of a store.
type Data struct {
	Records   int
	NoteBytes int // a record has about 135 bytes more
}

// order is the record of both stores.
type order struct {
	Tenant, ID, Customer, State string
	Created                     time.Time
	Cents                       int64
	Note                        string
}

// order makes up the i-th record. Its note has the letters of a text, so it compresses a little.
func (d Data) order(i int) order {
	const letters = "eeetttaaooiinnsshrdlcumwfgyp    "
	r := rand.NewPCG(uint64(i), 1)
	o := order{
		Tenant:   "t" + strconv.Itoa(i/100%1000),
		ID:       fmt.Sprintf("%016x", r.Uint64()),
		Customer: "c" + strconv.FormatUint(r.Uint64()%50_000, 10),
		State:    "open",
		Created:  time.Unix(1_700_000_000+int64(i), 0).UTC(),
		Cents:    int64(r.Uint64() % 100_000),
	}
	note := make([]byte, d.NoteBytes)
	for j := range note {
		note[j] = letters[r.Uint64()%uint64(len(letters))]
	}
	o.Note = string(note)
	return o
}

func (o order) key() kvtable.Key { return kvtable.K(o.Tenant, o.ID) }

func newTable() *kvtable.Table[order] {
	t := kvtable.New("orders", order.key, kvtable.Options[order]{Partitioned: true})
	t.Index("created", func(o order) kvtable.Key { return kvtable.K(o.Tenant, o.Created) })
	t.Index("customer", func(o order) kvtable.Key { return kvtable.K(o.Tenant, o.Customer) })
	return t
}

// load makes dir the directory of a standalone node that has the table. That is quicker than a load
// on three hosts.
func (d Data) load(ctx context.Context, dir string) error {
	n, err := kv.Open(ctx, kv.Options{Dir: dir})
	if err != nil {
		return err
	}
	defer n.Close()
	t := newTable()
	if err := t.Prepare(ctx, n); err != nil {
		return err
	}
	_, err = t.Load(ctx, n, func(yield func(order, error) bool) {
		for i := range d.Records {
			if !yield(d.order(i), nil) {
				return
			}
		}
	})
	if err != nil {
		return err
	}
	return n.Close()
}
