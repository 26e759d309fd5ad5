//go:build heavy

package txnsim

import (
	"fmt"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

var shop = []byte("shop")

// apart runs f with three hosts whose round trips take 20 ms. The second number is of a host with a
// copy.
func apart(t *testing.T, f func(t *testing.T, c *kvtest.Hosts, primary, other int)) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		c.Settle()
		for i := range 3 {
			c.SlowLink(i, (i+1)%3, 10*time.Millisecond)
			c.SlowLink((i+1)%3, i, 10*time.Millisecond)
		}
		time.Sleep(time.Second)
		f(t, c, c.Primary(shop), (c.Primary(shop)+1)%3)
	})
}

// wantOneRequest has a host read the shop and 50 other keys, and write.
func wantOneRequest(t *testing.T, c *kvtest.Hosts, host int, read reading) {
	t.Helper()
	requests := requestsOf(c, host, func() {
		testcluster.Must(t, c.Node(host).Transact(t.Context(), func(tx *kv.Tx) error {
			_, err := read(tx, shop)
			for i := 0; i < 50 && err == nil; i++ {
				_, err = byGet(tx, testcluster.Key("line", i))
			}
			tx.Set([]byte("order"), nil)
			return err
		}))
	})
	if requests != 1 {
		t.Errorf("the transaction takes %d requests", requests)
	}
}

func TestOneRequestAfterAFreshKey(t *testing.T) {
	inBothReads(t, func(t *testing.T, read reading) {
		apart(t, func(t *testing.T, c *kvtest.Hosts, primary, other int) {
			testcluster.Must(t, c.Node(primary).Set(t.Context(), shop, []byte("committed")))
			wantOneRequest(t, c, other, read)

			c.SlowDisk(3-primary-other, 300*time.Millisecond)
			err := c.Node(primary).Set(t.Context(), shop, []byte("not yet"), kv.AckLocal())
			testcluster.Must(t, err)
			time.Sleep(20 * time.Millisecond)
			wantOneRequest(t, c, other, read)
		})
	})
}

func TestOneRequestOnACopyThatHasJustStarted(t *testing.T) {
	t.Run("a new cluster", func(t *testing.T) {
		kvtest.Bubble(t, func(t *testing.T) {
			c := kvtest.NewHosts(t, 3)
			wantOneRequest(t, c, (c.Primary(shop)+1)%3, byGet)
		})
	})
	t.Run("a restart", func(t *testing.T) {
		apart(t, func(t *testing.T, c *kvtest.Hosts, primary, other int) {
			testcluster.Must(t, c.Node(primary).Set(t.Context(), shop, nil))
			c.Restart(other)
			wantOneRequest(t, c, other, byGet)
		})
	})
}

func TestPutsWhoseUniqueKeysAreTakenStayAtTheCopy(t *testing.T) {
	for name, options := range map[string][]kvqueue.PutOption{
		"plain":     nil,
		"in a lane": {kvqueue.Lane("tenant")},
	} {
		t.Run(name, func(t *testing.T) {
			apart(t, func(t *testing.T, c *kvtest.Hosts, _, other int) {
				jobs := kvqueue.New[int]("mail", kvqueue.Options{})
				putAll := func(tx *kv.Tx) (err error) {
					for i := 0; i < 500 && err == nil; i++ {
						err = jobs.Put(tx, i, append(options, kvqueue.Unique(fmt.Sprint(i%400)))...)
					}
					return err
				}
				for _, keys := range []string{"most keys are free", "all keys are taken"} {
					requests := requestsOf(c, other, func() {
						testcluster.Must(t, c.Node(other).Transact(t.Context(), putAll))
					})
					t.Logf("%s: %d requests", keys, requests)
					if requests > 10 {
						t.Fail()
					}
				}
			})
		})
	}
}
