//go:build heavy

package kvtable

import (
	"errors"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/format"
)

// writeAgain reads the record "a" and puts it, as a migration would. It returns what is stored then.
func writeAgain(t *testing.T, n *kv.Node, by *table.Table) (string, error) {
	t.Helper()
	failure := n.Transact(t.Context(), func(tx *kv.Tx) error {
		return by.Update(tx, table.NewKey("a"), by.NewValue(), func() error { return nil })
	})
	rec, err := by.Read(n.Reader(t.Context()), table.NewKey("a"), new(format.Record))
	must(t, err)
	return string(rec.Data), failure
}

// startAsOther prepares a table as another main package. It must come before all other starts.
func startAsOther(t *testing.T, n *kv.Node, releases ...*table.Table) {
	t.Helper()
	for _, release := range releases {
		must(t, deploy.Prepare(t.Context(), n, release))
	}
	accepted, _, err := table.ReadAccepted(n.Reader(t.Context()), releases[0])
	must(t, err)
	for i, known := range accepted.Types {
		for _, isOwn := range known.Programs {
			accepted.Types[i].Programs = map[string]bool{"other": isOwn}
		}
	}
	must(t, n.Set(t.Context(), releases[0].Keys.Accepted(), accepted.Encode()))
}

func TestAToolCannotSkipTheConversionOfARecord(t *testing.T) {
	const stored = `{"ID":"a","Price":20}`
	for _, tool := range []*table.Table{columns{}.declare(table.Options{Version: 1}), columns{}.upgrading(1)} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			ctx, first := t.Context(), columns{"Price": 0}.declare(table.Options{})
			service := columns{"Cents": 0}.upgrading(1, `"Price":20`, `"Cents":2000`)
			must(t, deploy.Prepare(ctx, n, first))
			putText(t, n, first, stored)
			must(t, errors.Join(deploy.Prepare(ctx, n, service), deploy.Prepare(ctx, n, tool)))
			got, err := writeAgain(t, n, tool)
			doesNotFit(t, err, `the fields ["cents"], which this one lacks`)
			if got != stored {
				t.Errorf("the refused write has left %s", got)
			}
			for _, writer := range []*table.Table{service, tool} {
				got, err := writeAgain(t, n, writer)
				if got != `{"ID":"a","Cents":2000}` || err != nil {
					t.Errorf("got %s, %v", got, err)
				}
			}
		})
	}
}

func TestAHigherVersionKeepsTheFieldsOfOtherPrograms(t *testing.T) {
	type (
		own   struct{ N int }
		other struct{ N, X int }
	)
	const stored = `{"ID":"a","In":[{"N":1,"X":7},{"N":2,"X":8}]}`
	wide, narrow := columns{"In": []other{}}, columns{"In": []own{}}
	for name, c := range map[string]struct {
		writer *table.Table
		want   string // empty if it is refused
	}{
		"no Upgrade":          {narrow.declare(table.Options{Version: 1}), stored},
		"an Upgrade":          {narrow.upgrading(1), stored},
		"a changed element":   {narrow.upgrading(1, `"N":1`, `"N":2`), ""},
		"a list that is gone": {narrow.upgrading(1, `"In"`, `"Out"`), ""},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				service := wide.declare(table.Options{})
				startAsOther(t, n, service)
				putText(t, n, service, stored)
				must(t, deploy.Prepare(t.Context(), n, c.writer))
				got, err := writeAgain(t, n, c.writer)
				if c.want == "" {
					doesNotFit(t, err, `"in[].x", which another program needs`)
				} else if got != c.want || err != nil {
					t.Errorf("got %s, %v", got, err)
				}
			})
		})
	}
}

func TestAHigherVersionErasesOnlyWhatNoTypeOfItHas(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		ctx, first := t.Context(), columns{"Phone": "", "Note": ""}.declare(table.Options{})
		writer := columns{}.declare(table.Options{Version: 1})
		must(t, errors.Join(deploy.Prepare(ctx, n, first), deploy.Prepare(ctx, n, writer)))
		writes := func(want string) {
			t.Helper()
			must(t, n.Transact(ctx, func(tx *kv.Tx) error { return cascade.Delete(tx, first, table.NewKey("a")) }))
			putText(t, n, first, `{"ID":"a","Phone":"555","Note":"b"}`)
			if got, err := writeAgain(t, n, writer); got != want || err != nil {
				t.Errorf("got %s, %v; want %s", got, err, want)
			}
		}
		writes(`{"ID":"a"}`)
		must(t, deploy.Prepare(ctx, n, columns{"Note": ""}.declare(table.Options{Version: 1})))
		writes(`{"ID":"a","Note":"b"}`)
	})
}
