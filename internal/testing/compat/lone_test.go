//go:build heavy

package compat

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/kvhost"
)

// A host of an earlier release has run with only a directory, and was closed or killed. This
// release starts on it without an operator, has all its entries, and takes writes.
func TestCompatLoneHosts(t *testing.T) {
	for _, release := range Releases() {
		for _, name := range release.State(t, "closed").LoneHosts {
			t.Run(string(release)+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					was, dir := release.State(t, name), t.TempDir()
					release.Unpack(t, name, dir)
					time.Sleep(time.Until(was.Written.Add(10 * time.Second)))
					ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
					defer cancel()
					h, err := kvhost.Start(ctx, kvhost.Options{Dir: dir})
					must(t, err)
					defer func() { must(t, h.Close()) }()
					was.CheckReceipts(ctx, t, h.Node())
					was.CheckScan(ctx, t, h.Node())
					must(t, h.Node().Set(ctx, []byte("upgraded"), nil))
					RaiseLevel(ctx, t, h.Node())
					was.CheckTables(ctx, t, h.Node())
					was.CheckServices(ctx, t, h.Node())
				})
			})
		}
	}
}
