//go:build heavy

package kvtable

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/deploy"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// TestRandomReleases deploys releases, tools, rollbacks, reverts and slips. Nothing that was
// accepted is refused, a slip is refused if a record confirms it, and the indexes end right.
func TestRandomReleases(t *testing.T) {
	testkit.Slow(t)
	for i := range testkit.BySize(2, 10, 100) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			random := rand.New(rand.NewPCG(testseed.For(t), 0))
			inService(t, func(s service) {
				m := &releaseModel{service: s, Rand: random, held: map[string]bool{}}
				m.deploy(modelRelease{fields: []string{"F"}})
				for range 20 {
					m.step()
				}
				m.end()
			})
		})
	}
}

type modelRelease struct {
	executable string
	fields     []string // numbers, beside the ID and the name
	folds      bool     // the function of the index "name" ignores capitals
	skips      bool     // it leaves out a rare name
	hasSum     bool
}

func (r modelRelease) declare() *table.Table {
	c := columns{"Name": ""}
	for _, name := range r.fields {
		c[name] = 0
	}
	t := c.declare(table.Options{})
	t.AddIndexOfOne("name", func(v any) table.Key {
		name := column(v, "Name")
		if r.skips && name == "rare" {
			return table.Key{}
		} else if r.folds {
			name = strings.ToLower(name)
		}
		return table.NewKey(name)
	})
	if r.hasSum {
		t.AddSum("count", false, sumKeys(func(any) (Key, int64) { return K(1), 1 }))
	}
	return t
}

type releaseModel struct {
	service
	*rand.Rand
	accepted []modelRelease
	current  modelRelease
	running  *table.Table

	names, records int
	held           map[string]bool // the fields in which some record holds something
}

func (m *releaseModel) newName() string {
	m.names++
	return fmt.Sprint("F", m.names)
}

func (m *releaseModel) restart(node int, executable string) *kv.Node {
	m.group.Kill(node)
	m.group.Restart(node)
	runAs(m.group.Node(node), executable)
	return m.group.Node(node)
}

// start restarts the service, which must pass and write.
func (m *releaseModel) start(r modelRelease) {
	m.Logf("start %+v", r)
	n := m.restart(1, r.executable)
	m.current, m.running = r, r.declare()
	must(m.T, deploy.Prepare(m.Context(), n, m.running))
	// Most records have a name about which all releases agree.
	for _, name := range []string{"bob", "cy", "di", []string{"rare", "Ann", "ed"}[m.IntN(3)]} {
		m.records++
		text := fmt.Sprintf(`{"ID":"%d","Name":%q`, m.records, name)
		if field := r.fields[m.IntN(len(r.fields))]; m.IntN(4) == 0 {
			text, m.held[field] = text+fmt.Sprintf(`,%q:7`, field), true
		}
		putText(m.T, n, m.running, text+"}")
	}
	if m.IntN(4) == 0 {
		time.Sleep(2 * deploy.LookEvery)
	}
}

func (m *releaseModel) deploy(r modelRelease) {
	r.executable = m.newName()
	m.accepted = append(m.accepted, r)
	m.start(r)
}

// refuse tries a release, and then starts the one before again.
func (m *releaseModel) refuse(next *table.Table, want error) {
	is(m.T, deploy.Prepare(m.Context(), m.restart(1, m.newName()), next), want)
	m.start(m.current)
}

func (m *releaseModel) step() {
	r := m.current
	r.fields = slices.Clone(r.fields)
	switch m.IntN(10) {
	case 0:
		r.fields = append(r.fields, m.newName())
		m.deploy(r)
	case 1:
		r.fields = r.fields[:max(1, len(r.fields)-1)]
		m.deploy(r)
	case 2:
		r.hasSum, r.skips = m.IntN(2) == 0, m.IntN(2) == 0
		m.deploy(r)
	case 3:
		r.folds = !r.folds
		m.deploy(r)
	case 4:
		m.rename(r)
	case 5, 6:
		m.start(m.accepted[m.IntN(len(m.accepted))])
	case 7:
		m.deploy(m.accepted[m.IntN(len(m.accepted))]) // a revert
	case 8:
		tool := columns{"Name": ""}.declare(table.Options{})
		n := m.restart(2, "tool")
		must(m.T, deploy.Prepare(m.Context(), n, tool))
		m.records++
		putText(m.T, n, tool, fmt.Sprintf(`{"ID":"%d","Name":"bob"}`, m.records))
		m.restart(2, "")
		m.start(m.current) // types know the tool as a release of the same program
	case 9:
		next := r.declare()
		next.AddIndexOfOne("id", next.ID).Unique = true
		next.AddIndexOfOne("same", func(any) table.Key { return table.NewKey(1) }).Unique = true
		m.refuse(next, ErrTaken)
	}
}

// rename renames the first field. That may look like a field which is added to another type.
func (m *releaseModel) rename(r modelRelease) {
	old := r.fields[0]
	r.fields[0] = m.newName()
	err := deploy.Prepare(m.Context(), m.restart(1, m.newName()), r.declare())
	if err == nil {
		isAsNear := func(other modelRelease) bool {
			return !slices.Contains(other.fields, old) && !slices.ContainsFunc(r.fields[1:],
				func(name string) bool { return !slices.Contains(other.fields, name) })
		}
		if m.held[old] && len(r.fields) > 1 && !slices.ContainsFunc(m.accepted, isAsNear) {
			m.Fatalf("the renaming of %s has passed, although a record holds something there", old)
		}
		m.deploy(r)
		return
	}
	confirms := func(field string) bool {
		return m.held[field] && strings.Contains(err.Error(), `field "`+strings.ToLower(field)+`"`)
	}
	if !errors.Is(err, ErrSchema) || !slices.ContainsFunc(m.accepted,
		func(r modelRelease) bool { return slices.ContainsFunc(r.fields, confirms) }) {
		m.Fatalf("the renaming of %s got %v, which no record confirms", old, err)
	}
	m.start(m.current)
}

func (m *releaseModel) end() {
	time.Sleep(checkedWithin)
	report, err := deploy.Check(m.Context(), m.group.Node(1), m.running)
	if err != nil || report != (indexing.Report{Records: m.records}) {
		m.Fatalf("after the table's own check, Check finds %+v, %v", report, err)
	}
}
