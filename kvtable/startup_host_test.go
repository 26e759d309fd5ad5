//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
)

func TestAHostTakesBackItsTablesIfAPartFails(t *testing.T) {
	testkit.RealTime(t)
	o, failure := kvhost.Options{Dir: t.TempDir()}, errors.New("the last part fails")
	start := func(isNew bool, last error) error {
		tables := twoTables(isNew)
		h, err := kvhost.Start(t.Context(), o, tables[0], tables[1],
			kv.PartFunc(func(context.Context, *kv.Node) error { return last }))
		if err != nil {
			return err
		}
		return errors.Join(put(t, h.Node(), tables[0], manyUsers(2)...), h.Close())
	}
	is(t, start(true, failure), failure)
	must(t, start(false, nil))
	must(t, start(true, nil))
	doesNotFit(t, start(false, nil), "lacks the unique index")
}
