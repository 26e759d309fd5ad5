//go:build heavy

package kvhost

import (
	"log/slog"
	"math"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
)

func TestOpenSetsGosMemoryLimit(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	withHosts(t, func(c *hosts) {
		h, err := Open(c.within(time.Minute), c.loneOptions())
		must(c.T, err)
		must(c.T, h.Close())
		if debug.SetMemoryLimit(-1) == math.MaxInt64 {
			c.Error("Open has set no limit")
		}
	})
}

func TestAddressWithoutATokenIsWorthNoLine(t *testing.T) {
	testkit.RealTime(t)
	s, out := newSite(t), new(printout)
	s.o.Log = slog.New(slog.NewTextHandler(out, nil))
	s.start(Serve(s.addr, kvhttp.AdminOptions{}, nil))
	if text := out.take(); text == "" || strings.Contains(text, "admin handler") {
		t.Errorf("the start has logged:\n%s", text)
	}
}
