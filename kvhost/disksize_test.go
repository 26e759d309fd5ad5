//go:build heavy

package kvhost_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

// A disk of the size that the manual gives refuses no write, at 50 MB of overwrites a second.
func TestDiskOfTheAdvisedSize(t *testing.T) {
	testkit.Slow(t)
	const batch = 1e6
	for name, load := range map[string]struct{ data, hot, overwrites, value int64 }{
		"a few keys":   {testkit.BySize[int64](100e6, 100e6, 2e9), 16e6, 10, 16000},
		"all keys":     {testkit.BySize[int64](0, 0, 2e9), 2e9, 3, 16000},
		"short values": {testkit.BySize[int64](0, 0, 1e9), 1e9, 3, 900},
	} {
		if load.data == 0 {
			continue
		}
		t.Run(name, func(t *testing.T) {
			r := rand.New(rand.NewPCG(testseed.For(t), 0))
			kvtest.Bubble(t, func(t *testing.T) {
				var dir string
				c := kvtest.NewHosts(t, 1,
					kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { dir = o.Dir }))
				capacity, most := 2*load.data+1500e6, int64(0)
				value := bytes.Repeat([]byte("v"), int(load.value))
				for wrote := int64(0); wrote < (1+load.overwrites)*load.data; {
					var b kv.Batch
					for end := wrote + batch; wrote < end; wrote += load.value {
						at := wrote
						if wrote >= load.data {
							at = r.Int64N(load.hot)
						}
						b.Set(fmt.Append(nil, at/load.value), value)
					}
					time.Sleep(20 * time.Millisecond)
					taken := takenBy(dir)
					c.FillDisk(0, capacity-taken)
					most = max(most, taken)
					if _, err := c.Node(0).Write(t.Context(), &b); err != nil {
						t.Fatalf("after %d MB, with %d MB taken: %v", wrote/1e6, taken/1e6, err)
					}
				}
				t.Logf("%d MB of data took at most %d MB", load.data/1e6, most/1e6)
			})
		})
	}
}

func takenBy(dir string) (sum int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil { // or it was removed meanwhile
			sum += datadir.TakenBytes(info)
		}
		return nil
	})
	return sum
}
