//go:build heavy

package kvhost_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/storage/badger"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

// One bit flips near the start of the newest value log of a host that has the only copy.
func TestDamagedKeyOfTheOnlyCopy(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var dir string
		ctx, bad, good := tc.Within(t, time.Hour), []byte("bad"), []byte("good")
		c := kvtest.NewHosts(t, 1, kvtest.WithHostOptions(func(i int, o *kvhost.Options) {
			dir = cmp.Or(dir, filepath.Join(o.Dir, "data"))
		}))
		for _, key := range [][]byte{bad, good} {
			tc.Must(t, c.Node(0).Set(ctx, key, bytes.Repeat(key, 1000)))
			c.Settle()
		}
		c.Stop(0)
		logs, _ := filepath.Glob(filepath.Join(dir, "*", "*.vlog"))
		log, err := os.ReadFile(logs[0])
		tc.Must(t, err)
		log[1000] ^= 1
		tc.Must(t, os.WriteFile(logs[0], log, 0o600))
		namesKey := func(_ any, err error) {
			t.Helper()
			if !errors.Is(err, kv.ErrDamaged) || !strings.Contains(err.Error(), `"bad"`) ||
				errors.Is(err, kv.ErrUnconfirmed) {
				t.Errorf("got %v", err)
			}
		}
		namesKey(badger.Inspect(ctx, dir))

		c.Restart(0)
		n := c.Node(0)
		for _, through := range []*kv.Node{n, c.Node(c.AddWorker())} {
			began := time.Now()
			namesKey(through.Get(ctx, bad))
			namesKey(through.Add(ctx, bad, 1))
			namesKey(nil, through.Set(ctx, bad, nil, kv.IfAbsent()))
			if _, err := through.Get(ctx, good); err != nil || time.Since(began) > time.Second {
				t.Errorf("got %v after %v", err, time.Since(began))
			}
		}
		namesKey(n.Backup(ctx, io.Discard, kv.Version{}))
		namesKey(nil, n.Status().Damage)
		report, err := kvhttp.Survey(ctx, n)
		if tc.Must(t, err); !strings.Contains(fmt.Sprint(report.Problems), `"bad"`) {
			t.Errorf("got the problems %v", report.Problems)
		}

		tc.Must(t, n.Delete(ctx, bad))
		_, err = n.Backup(ctx, io.Discard, kv.Version{})
		tc.Must(t, errors.Join(err, n.Status().Damage))
	})
}
