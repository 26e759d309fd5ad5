//go:build heavy

package txnsim

import (
	"fmt"
	"slices"
	"strings"
)

// graph says what must come before what. Its first nodes are ops. The others are moments, each of
// which leads to the next, so that the order in time needs no edge for each pair of ops.
type graph struct {
	ops   []*op
	edges [][]edge
}

type edge struct {
	from, to int
	kind     string
}

func (g *graph) add(from, to int, kind string) {
	if from != to {
		g.edges[from] = append(g.edges[from], edge{from, to, kind})
	}
}

// dependencies returns the graph of ops that have happened. next is their successors.
func dependencies(ops []*op, next map[access]access) *graph {
	writer, last := map[access]int{}, 0
	for i, o := range ops {
		for _, a := range o.writes {
			writer[a] = i
		}
		last = max(last, o.end)
	}
	g := &graph{ops: ops, edges: make([][]edge, len(ops)+last+1)}
	for i, o := range ops {
		for _, a := range o.writes {
			if later, ok := next[a]; ok {
				g.add(i, writer[later], "ww")
			}
		}
		for _, a := range o.reads {
			if a.list != "" {
				g.add(writer[a], i, "wr")
			}
			if later, ok := next[a]; ok {
				g.add(i, writer[later], "rw")
			}
		}
		if g.add(len(ops)+o.begin, i, ""); o.outcome == done {
			g.add(i, len(ops)+o.end, "time")
		}
	}
	for moment := len(ops); moment < len(ops)+last; moment++ {
		g.add(moment, moment+1, "")
	}
	return g
}

// cycle describes a cycle, an op a line. It returns "" if there is none.
func (g *graph) cycle() string {
	entered, left := make([]bool, len(g.edges)), make([]bool, len(g.edges))
	var path []edge
	var visit func(n int) bool
	visit = func(n int) bool {
		if entered[n] {
			return !left[n]
		}
		entered[n] = true
		for _, e := range g.edges[n] {
			if path = append(path, e); visit(e.to) {
				return true
			}
			path = path[:len(path)-1]
		}
		left[n] = true
		return false
	}
	for n := range g.ops {
		if visit(n) {
			end := path[len(path)-1].to
			first := slices.IndexFunc(path, func(e edge) bool { return e.from == end })
			return g.describe(path[first:])
		}
	}
	return ""
}

func (g *graph) describe(cycle []edge) string {
	var b strings.Builder
	for _, e := range cycle {
		if e.from < len(g.ops) {
			fmt.Fprintf(&b, "\n%v -%s->", g.ops[e.from], e.kind)
		}
	}
	return b.String()
}
