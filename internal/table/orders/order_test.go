//go:build heavy

package orders

import (
	"crypto/rand"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testtable"
)

// A process has seen an order, and is slow. Meanwhile the order is withdrawn, or another process
// carries it out, and the record comes back as it was.
func TestAnOrderThatIsGoneDoesNotRun(t *testing.T) {
	type user struct {
		ID  string
		Age int
	}
	testtable.OnNode(t, kv.Options{}, func(t *testing.T, n *kv.Node) {
		ctx, ann := t.Context(), table.NewKey("ann")
		id := func(u user) table.Key { return table.NewKey(u.ID) }
		users := testtable.New("users", id, table.Options{})
		edit := format.Order{Action: format.Edit, Value: `{"ID":"ann","Age":3}`}
		for _, o := range []format.Order{edit, {Action: format.Delete}} {
			for _, taken := range []bool{false, true} {
				testtable.Put(t, n, users, user{ID: "ann"})
				rec, err := users.Read(n.Reader(ctx), ann, new(format.Record))
				testtable.Must(t, err)
				o.ID, o.Was = rec.ID, rec.Digest()
				slow := recordOrder{table: users, n: n, name: rand.Text()}
				testtable.Must(t, n.Set(ctx, users.Keys.Order(slow.name), o.Encode()))
				if !slow.decode(o.Encode()) {
					t.Fatalf("%s is not understood", o.Encode())
				}
				if quick := slow; taken {
					quick.serve(ctx)
					testtable.Must(t, n.Delete(ctx, users.Keys.Answer(slow.name), kv.IfExists()))
					testtable.Put(t, n, users, user{ID: "ann"})
				} else {
					testtable.Must(t, n.Delete(ctx, users.Keys.Order(slow.name)))
				}
				slow.serve(ctx)
				keys, err := n.Count(ctx, []byte(format.Root))
				testtable.Must(t, err)
				var got user
				err = users.Get(n.Reader(ctx), ann, &got)
				if err != nil || got.Age != 0 || keys != 1 {
					t.Errorf("%s, taken %t: an answer is left, or the record is %+v, %v",
						o.Action, taken, got, err)
				}
			}
		}
	})
}
