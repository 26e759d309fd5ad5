package kvtable

import (
	"errors"
	"testing"

	"github.com/hessonite/kv"
)

// writeAgain reads the record "a" and puts it, as a migration would. It returns what is stored then.
func writeAgain(t *testing.T, n *kv.Node, by *table) (string, error) {
	t.Helper()
	failure := n.Transact(t.Context(), func(tx *kv.Tx) error {
		return by.update(tx, newKey("a"), by.newValue(), func() error { return nil })
	})
	rec, err := by.read(n.Reader(t.Context()), newKey("a"), new(record))
	must(t, err)
	return string(rec.Data), failure
}

// startAsOther prepares a table as another main package. It must come before all other starts.
func startAsOther(t *testing.T, n *kv.Node, releases ...*table) {
	t.Helper()
	for _, release := range releases {
		must(t, release.prepare(t.Context(), n))
	}
	accepted, _, err := releases[0].readAccepted(n.Reader(t.Context()))
	must(t, err)
	for i, known := range accepted.Types {
		for _, isOwn := range known.Programs {
			accepted.Types[i].Programs = map[string]bool{"other": isOwn}
		}
	}
	must(t, n.Set(t.Context(), releases[0].keys.Accepted(), accepted.Encode()))
}

func TestAToolCannotSkipTheConversionOfARecord(t *testing.T) {
	const stored = `{"ID":"a","Price":20}`
	for _, tool := range []*table{columns{}.declare(coreOptions{Version: 1}), columns{}.upgrading(1)} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			ctx, first := t.Context(), columns{"Price": 0}.declare(coreOptions{})
			service := columns{"Cents": 0}.upgrading(1, `"Price":20`, `"Cents":2000`)
			must(t, first.prepare(ctx, n))
			putText(t, n, first, stored)
			must(t, errors.Join(service.prepare(ctx, n), tool.prepare(ctx, n)))
			got, err := writeAgain(t, n, tool)
			doesNotFit(t, err, `the fields ["cents"], which this one lacks`)
			if got != stored {
				t.Errorf("the refused write has left %s", got)
			}
			for _, writer := range []*table{service, tool} {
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
		writer *table
		want   string // empty if it is refused
	}{
		"no Upgrade":          {narrow.declare(coreOptions{Version: 1}), stored},
		"an Upgrade":          {narrow.upgrading(1), stored},
		"a changed element":   {narrow.upgrading(1, `"N":1`, `"N":2`), ""},
		"a list that is gone": {narrow.upgrading(1, `"In"`, `"Out"`), ""},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				service := wide.declare(coreOptions{})
				startAsOther(t, n, service)
				putText(t, n, service, stored)
				must(t, c.writer.prepare(t.Context(), n))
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
		ctx, first := t.Context(), columns{"Phone": "", "Note": ""}.declare(coreOptions{})
		writer := columns{}.declare(coreOptions{Version: 1})
		must(t, errors.Join(first.prepare(ctx, n), writer.prepare(ctx, n)))
		writes := func(want string) {
			t.Helper()
			must(t, n.Transact(ctx, func(tx *kv.Tx) error { return first.delete(tx, newKey("a")) }))
			putText(t, n, first, `{"ID":"a","Phone":"555","Note":"b"}`)
			if got, err := writeAgain(t, n, writer); got != want || err != nil {
				t.Errorf("got %s, %v; want %s", got, err, want)
			}
		}
		writes(`{"ID":"a"}`)
		must(t, columns{"Note": ""}.declare(coreOptions{Version: 1}).prepare(ctx, n))
		writes(`{"ID":"a","Note":"b"}`)
	})
}
