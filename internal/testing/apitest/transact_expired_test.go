//go:build heavy

package apitest

import (
	"testing"
	"time"

	"github.com/hessonite/kv"
)

func TestOwnWriteThatHasExpiredIsGone(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		r.set("9", r.a)
		var scanned []kv.Item
		var read string
		must(t, r.Node(caller).Transact(r.ctx, func(tx *kv.Tx) (err error) {
			past := kv.ExpireAt(time.Now().Add(-time.Second))
			tx.Set(r.a, []byte("5"), past)
			tx.Add(r.b, 5, past)
			scanned, err = scanAll(&tx.ReadTx, "k/")
			tx.Add(r.a, 1)
			read = shown(tx.GetMany([][]byte{r.a, r.b}))
			return err
		}))
		if r.has(caller, "1 -"); read != "1 -" || len(scanned) > 0 {
			t.Errorf("the run has read %q, and scanned %q", read, shown(scanned, nil))
		}
	})
}
