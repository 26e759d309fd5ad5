//go:build heavy

package deploy

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/testing/testtable"
)

// failureLines counts the lines of a log that report failed background work.
type failureLines struct{ atomic.Int64 }

func (l *failureLines) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "background work on a table has failed") {
		l.Add(1)
	}
	return len(line), nil
}

func TestFailedUpkeepIsLoggedOnceUntilItChanges(t *testing.T) {
	var lines failureLines
	log := hclog.New(&hclog.LoggerOptions{Output: &lines, Level: hclog.Debug})
	testtable.OnNode(t, kv.Options{Logger: log}, func(t *testing.T, n *kv.Node) {
		ctx := t.Context()
		id := func(v string) table.Key { return table.NewKey(v) }
		s := &startup{Table: testtable.New("visits", id, table.Options{}), n: n}
		expect := func(want int64, after string) {
			t.Helper()
			if got := lines.Swap(0); got != want {
				t.Errorf("got %d lines after %s, want %d", got, after, want)
			}
		}
		tidy := func() { auditAll(ctx, []dueWork{{startup: s, tidy: true}}) }
		schema := s.Keys.SchemaBeside(s.Keys.Roster())

		testtable.Must(t, n.Set(ctx, schema, []byte("garbled")))
		tidy()
		tidy()
		expect(1, "the same failure twice")

		testtable.Must(t, n.Delete(ctx, schema))
		tidy()
		expect(0, "a success")
		testtable.Must(t, n.Set(ctx, schema, []byte("garbled")))
		tidy()
		expect(1, "a failure that has come back")

		s.logWork(ctx, "work", errors.New("one"))
		s.logWork(ctx, "work", errors.New("another"))
		expect(2, "a failure that has changed")

		ended, cancel := context.WithCancel(ctx)
		cancel()
		s.logWork(ended, "work", ended.Err())
		s.logWork(ctx, "work", kv.ErrNoOwner)
		s.logWork(ctx, "work", kv.ErrClosed)
		s.logWork(ctx, "work", errors.New("another"))
		expect(0, "interruptions")
	})
}
