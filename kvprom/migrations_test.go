package kvprom

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

func showsLines(t *testing.T, c prometheus.Collector, lines ...string) {
	t.Helper()
	r := prometheus.NewPedanticRegistry()
	r.MustRegister(c)
	all, err := r.Gather()
	var text strings.Builder
	for _, family := range all {
		if name, ok := strings.CutPrefix(family.GetName(), "hessonite_migration_"); ok {
			family.Name = &name
			_, failure := expfmt.MetricFamilyToText(&text, family)
			err = errors.Join(err, failure)
		}
	}
	for _, line := range lines {
		if !strings.Contains(text.String(), line) || err != nil {
			t.Fatalf("%s is missing: %v\n%s", line, err, &text)
		}
	}
}

func TestMigrations(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewGroup(t, 2), t.Context()
		n, id := c.Node(0), func(i int) kvtable.Key { return kvtable.K(i % 10) }
		old, numbers := kvtable.New("t", id), kvtable.New("t", id)
		kvtable.NewMigration("m", numbers, func(tx *kv.Tx, i int) error {
			if time.Sleep(time.Second); i == 2 {
				return errors.New("a slip")
			}
			tx.Add([]byte("calls"), 1)
			return nil
		})
		must := func(errs ...error) {
			t.Helper()
			if err := errors.Join(errs...); err != nil {
				t.Fatal(err)
			}
		}
		must(old.Prepare(ctx, c.Node(1)), n.Transact(ctx, func(tx *kv.Tx) error {
			return errors.Join(old.Put(tx, 1), old.Put(tx, 2))
		}), numbers.Prepare(ctx, n))
		const of = `{migration="m",node="n1",table="t"} `
		showsLines(t, New(n), "done"+of+"0", "failing"+of+"0",
			`waiting{host="n2",migration="m",node="n1",reason="program",table="t"} 1`)

		allowing := kvtable.New("t", id, kvtable.Options[int]{Allows: []string{"m"}})
		must(allowing.Prepare(ctx, c.Node(1)))
		time.Sleep(25 * time.Second)
		host := NewHost(func() []*kv.Node { return []*kv.Node{n, c.Node(1)} })
		showsLines(t, host, "failing"+of+"1", "records"+of+"1", "expected_records"+of+"2",
			"left_seconds"+of+"1")

		must(n.Transact(ctx, func(tx *kv.Tx) error { return numbers.Delete(tx, id(2)) }))
		time.Sleep(time.Minute)
		showsLines(t, host, "done"+of+"1", "failing"+of+"0", "outdated"+of+"0")

		must(old.Prepare(ctx, n), n.Transact(ctx, func(tx *kv.Tx) error { return old.Put(tx, 3) }))
		showsLines(t, host, "done"+of+"0", "failing"+of+"0", "outdated"+of+"0")
		must(n.Transact(ctx, func(tx *kv.Tx) error { return old.Put(tx, 11) })) // it replaces 1

		later := kvtable.New("u", id)
		kvtable.NewMigration("next", later, func(*kv.Tx, int) error { return nil })
		must(numbers.Prepare(ctx, n), later.Prepare(ctx, n))
		time.Sleep(10 * time.Second)
		showsLines(t, host, "failing"+of+"1", "outdated"+of+"1",
			`waiting{host="",migration="m",node="n1",reason="decision",table="t"} 1`,
			`waiting{host="",migration="next",node="n1",reason="migration",table="u"} 1`)
	})
}
