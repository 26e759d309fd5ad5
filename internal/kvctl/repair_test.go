//go:build heavy

package kvctl

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

func TestRepairLetsALoneHostServeAgain(t *testing.T) {
	testkit.Slow(t)
	const keys = 2000
	dir := t.TempDir()
	kvtest.Bubble(t, func(t *testing.T) {
		ctx, value := t.Context(), bytes.Repeat([]byte("v"), 200)
		open := func() (*kvhost.Host, error) { return kvhost.Open(ctx, kvhost.Options{Dir: dir}) }
		h, err := open()
		testkit.Must(t, err)
		testkit.Must(t, h.Ready(ctx))
		var b kv.Batch
		for i := range keys {
			b.Set(fmt.Appendf(nil, "k%04d", i), value)
		}
		_, err = h.Node().Write(ctx, &b)
		testkit.Must(t, err)
		synctest.Sleep(5 * time.Second) // the store notes that it is the only copy
		testkit.Must(t, h.Close())
		expect(t, 0, "verify.", "", "repair", "-dir", dir)

		tables, err := filepath.Glob(filepath.Join(dir, "data", "store-*", "*.sst"))
		testkit.Must(t, err)
		table, err := os.ReadFile(tables[0])
		testkit.Must(t, err)
		clear(table[len(table)/2:][:4096])
		testkit.Must(t, os.WriteFile(tables[0], table, 0o600))
		if _, err := open(); !errors.Is(err, kv.ErrDamaged) ||
			!strings.Contains(err.Error(), "kvctl repair") {
			t.Fatalf("got %v", err)
		}
		expect(t, 1, "nothing was changed", "no\n", "repair", "-dir", dir)
		expect(t, 0, "backup.", "yes\n", "repair", "-dir", dir)
		expect(t, 0, "intact", "", "verify", dir)

		h, err = open()
		testkit.Must(t, err)
		defer h.Close()
		testkit.Must(t, h.Ready(ctx))
		count, err := h.Node().Count(ctx, []byte("k"))
		if count == keys || count < keys-2*4096/len(value) {
			t.Errorf("%d of %d keys are left: %v", count, keys, err)
		}
		testkit.Must(t, h.Node().Set(ctx, []byte("new"), value))
	})
}
