//go:build heavy

package kvtable

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// vertex is a record of any table of a graph. Its number is unique among all tables.
type vertex struct {
	Table, No int
	To        map[int][]int `json:",omitempty"` // the numbers of its parents, by the edge
}

func (v vertex) id() Key { return K(v.No) }

// edge is a reference between two tables of a graph.
type edge struct {
	from, to int
	kind     edgeKind
}

type edgeKind int

const (
	cascades edgeKind = iota
	restricts
	restrictsMany
	detaches
	undeclared // only another program has it, with Cascade
)

const graphTables = 3

// graph is a random schema with random records, and what they should be.
type graph struct {
	*testing.T
	n     *kv.Node
	edges []edge
	// The program that deletes has a plain index in place of an undeclared reference.
	whole, deleting []*Table[vertex]
	model           map[int]vertex
}

func (g *graph) declare(partitioned, whole bool) (tables []*Table[vertex]) {
	for i := range graphTables {
		table := New(fmt.Sprint("t", i), vertex.id, Options[vertex]{Partitioned: partitioned})
		table.Sum("count", func(vertex) (Key, int64) { return K("all"), 1 })
		tables = append(tables, table)
	}
	for i, e := range g.edges {
		from, name, to := tables[e.from], fmt.Sprint("e", i), tables[e.to]
		all := func(v vertex) (ids []Key) {
			for _, no := range v.To[i] {
				ids = append(ids, K(no))
			}
			return ids
		}
		one := func(v vertex) Key { return append(all(v), Key{})[0] }
		switch {
		case e.kind == undeclared && !whole:
			from.Index(name, one)
		case e.kind == cascades || e.kind == undeclared:
			Refer(from, name, to, one, Cascade)
		case e.kind == restricts:
			Refer(from, name, to, one, Restrict)
		case e.kind == restrictsMany:
			ReferAll(from, name, to, all, nil)
		default:
			ReferAll(from, name, to, all, func(v *vertex, gone Key) {
				v.To[i] = slices.DeleteFunc(v.To[i], func(no int) bool { return K(no) == gone })
			})
		}
	}
	for _, table := range tables {
		must(g, table.Prepare(g.Context(), g.n))
	}
	return tables
}

// newGraph gives most records a parent with a lower number, preferably a very low one. So there are
// a few large trees. Some refer to a higher number, which closes rings.
func newGraph(t *testing.T, n *kv.Node, r *rand.Rand, size int) *graph {
	g := &graph{T: t, n: n, model: map[int]vertex{},
		edges: []edge{{1, 0, cascades}, {2, r.IntN(2), cascades}}}
	for range 2 + r.IntN(3) {
		g.edges = append(g.edges, edge{r.IntN(graphTables), r.IntN(graphTables), edgeKind(r.IntN(5))})
	}
	partitioned := r.IntN(2) == 0
	g.whole, g.deleting = g.declare(partitioned, true), g.declare(partitioned, false)
	var members [graphTables][]int
	for no := range size {
		table := min(no/2, 1+r.IntN(2))
		members[table] = append(members[table], no)
		g.model[no] = vertex{Table: table, No: no}
	}
	g.load()
	for i, e := range g.edges {
		share := []float64{0.003, 0.05, 0.9}[r.IntN(3)]
		if i < 2 {
			share = 1
		}
		for _, no := range members[e.from] {
			v := g.model[no]
			for count := 0; r.Float64() < share && (count == 0 || e.kind == restrictsMany ||
				e.kind == detaches) && count < 3; count++ {
				parents := members[e.to]
				if lower, _ := slices.BinarySearch(parents, no); lower > 0 && r.IntN(50) > 0 {
					parents = parents[:1+r.IntN(lower)]
				}
				if v.To == nil {
					v.To = map[int][]int{}
				}
				v.To[i] = append(v.To[i], parents[r.IntN(len(parents))])
			}
			g.model[no] = v
		}
	}
	g.load()
	return g
}

func (g *graph) load() {
	for i, table := range g.whole {
		must(g, second(table.Load(g.Context(), g.n, func(yield func(vertex, error) bool) {
			for _, no := range slices.Sorted(maps.Keys(g.model)) {
				if g.model[no].Table == i && !yield(g.model[no], nil) {
					return
				}
			}
		}, Replace())))
	}
}

// doomed returns the cascade of the records of a table from one number up to another, and whether
// a record outside it protects it.
func (g *graph) doomed(table, from, to int) (doomed map[int]bool, protected bool) {
	doomed = map[int]bool{}
	refers := func(v vertex, kinds ...edgeKind) bool {
		for i, parents := range v.To {
			if slices.Contains(kinds, g.edges[i].kind) &&
				slices.ContainsFunc(parents, func(no int) bool { return doomed[no] }) {
				return true
			}
		}
		return false
	}
	for before := -1; before < len(doomed); {
		before = len(doomed)
		for no, v := range g.model {
			if (v.Table == table && from <= no && no < to) || refers(v, cascades) {
				doomed[no] = true
			}
		}
	}
	for no, v := range g.model {
		protected = protected || (!doomed[no] && refers(v, restricts, restrictsMany, undeclared))
	}
	return doomed, protected
}

// compare checks that only doomed records have gone or lost parents, and that none dangles. It
// returns how many have gone, and takes the store for the model from then on.
func (g *graph) compare(doomed map[int]bool) (gone int) {
	g.Helper()
	stored := map[int]vertex{}
	for _, table := range g.whole {
		for v, err := range table.All(g.n.Reader(g.Context()), Query{}) {
			must(g, err)
			stored[v.No] = v
		}
	}
	for no, was := range g.model {
		v, exists := stored[no]
		if !exists && !doomed[no] {
			g.Fatalf("%+v is gone, and was in no cascade", was)
		} else if !exists {
			gone++
			continue
		}
		for i, parents := range was.To {
			for _, parent := range parents {
				_, parentExists := stored[parent]
				if kept := slices.Contains(v.To[i], parent); kept && !parentExists {
					g.Fatalf("%+v dangles by edge %d of %v", v, i, g.edges)
				} else if !kept && (g.edges[i].kind != detaches || !doomed[parent]) {
					g.Fatalf("%+v has lost the parent %d", v, parent)
				}
			}
		}
	}
	g.model = stored
	return gone
}

func (g *graph) deleteOne(v vertex) {
	doomed, protected := g.doomed(v.Table, v.No, v.No+1)
	var err error
	must(g, g.n.Transact(g.Context(), func(tx *kv.Tx) error {
		err = g.deleting[v.Table].Delete(tx, v.id())
		return nil
	}))
	tooLarge := errors.Is(err, kv.ErrTooLarge) && len(g.model) > cascade.StepParents/len(g.edges)-1
	if !tooLarge && (table.IsProtected(err) != protected || (!protected && err != nil)) {
		g.Fatalf("Delete of %+v got %v; protected: %t", v, err, protected)
	} else if err != nil {
		doomed = nil // so nothing may have changed
	}
	if gone := g.compare(doomed); gone != len(doomed) {
		g.Fatalf("Delete of %+v has deleted %d records, want %d", v, gone, len(doomed))
	}
}

// deleteRange stops the call after some transactions, as a kill would, and repeats it.
func (g *graph) deleteRange(r *rand.Rand, tableNo, from, to int) error {
	for patience := 1 + r.IntN(6); ; patience *= 3 {
		doomed, protected := g.doomed(tableNo, from, to)
		roots, steps := 0, 0
		for no := range doomed {
			if g.model[no].Table == tableNo && from <= no && no < to {
				roots++
			}
		}
		ctx := stopAfter(g.T, "Transact", func() bool { steps++; return steps == patience })
		count, err := g.deleting[tableNo].DeleteAll(ctx, g.n, Query{From: K(from), To: K(to)})
		switch gone := g.compare(doomed); {
		case errors.Is(err, context.Canceled):
			continue
		case protected != table.IsProtected(err) && !errors.Is(err, kv.ErrTooLarge):
			g.Fatalf("DeleteAll got %v; protected: %t", err, protected)
		case protected && roots == 1 && gone > 0:
			g.Fatalf("a protected record has lost %d records of its cascade", gone)
		case err == nil && (gone != len(doomed) || count != roots):
			g.Fatalf("DeleteAll has counted %d of %d, and deleted %d of %d",
				count, roots, gone, len(doomed))
		case errors.Is(err, kv.ErrTooLarge) && !g.hasLargeRing():
			g.Fatalf("DeleteAll got %v, and there is no large ring in %v", err, g.edges)
		case err != nil && !protected && !errors.Is(err, kv.ErrTooLarge):
			g.Fatal(err)
		}
		return err
	}
}

// hasLargeRing reports whether many records are left once all without children are taken away.
func (g *graph) hasLargeRing() bool {
	left := maps.Clone(g.model)
	for before := -1; before != len(left); {
		before = len(left)
		isParent := map[int]bool{}
		for _, v := range left {
			for i, parents := range v.To {
				for _, no := range parents {
					isParent[no] = isParent[no] || g.edges[i].kind != detaches
				}
			}
		}
		maps.DeleteFunc(left, func(no int, _ vertex) bool { return !isParent[no] })
	}
	return len(left) > cascade.StepParents/len(g.edges)-1
}

func TestCascadesAgainstAModel(t *testing.T) {
	testkit.Slow(t)
	for run := range testkit.BySize(6, 12, 300) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			r := rand.New(rand.NewPCG(testseed.For(t), uint64(run)))
			watched(t, func(t *testing.T, n *kv.Node) {
				size := []int{40, 700}[run%2]
				g := newGraph(t, n, r, size)
				for range 4 {
					if v, exists := g.model[r.IntN(1+r.IntN(size))]; exists {
						g.deleteOne(v)
					}
				}
				from := r.IntN(size)
				for _, span := range [][3]int{{2, from, from + size/10}, {1, from / 8, size / 4},
					{0, 0, 1}, {1, 0, size}, {0, 0, 2}} {
					t.Log(span, g.deleteRange(r, span[0], span[1], span[2]), len(g.model))
				}
				for _, table := range g.whole {
					report, err := table.Check(t.Context(), n)
					if must(t, err); report != (Report{Records: report.Records}) {
						t.Errorf("Check got %+v", report)
					}
				}
			})
		})
	}
}
