//go:build heavy

package badger

import (
	"bytes"
	"testing"

	"github.com/hessonite/kv/cluster"
)

// Values that were read to be renewed, and were replaced or deleted before the writer wrote them
// again, do not come back. That also holds if readers had not seen the last change when the reading
// began.
func TestRenewedValuesDoNotComeBack(t *testing.T) {
	for _, unseen := range []bool{false, true} {
		e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1})
		lsn := cluster.LSN(0)
		for _, key := range []string{"replaced", "deleted", "same"} {
			put(t, e, &lsn, key, 5000)
		}
		check(t, e.do(func(c *content) error {
			if unseen {
				c.readSeq.Add(^uint64(0))
				defer c.readSeq.Add(1)
			}
			c.watchWrites()
			return nil
		}))
		found := liveLong(t, e)
		put(t, e, &lsn, "replaced", 6000)
		put(t, e, &lsn, "deleted", 0)
		check(t, e.do(func(c *content) error { return c.renewSome(found, c.seq) }))
		for key, want := range map[string]int{"replaced": 6000, "deleted": 0, "same": 5000} {
			got, _, err := e.Get(cluster.KeySlot([]byte(key)), []byte(key), nil)
			check(t, err)
			if !bytes.Equal(got.Value, bytes.Repeat([]byte("v"), want)) ||
				got.Tombstone != (want == 0) {
				t.Errorf("unseen %v: %s has %d bytes, want %d", unseen, key, len(got.Value), want)
			}
		}
		check(t, e.Close())
	}
}
