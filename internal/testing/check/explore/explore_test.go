package explore

import (
	"slices"
	"testing"
)

type point struct{ x, y int }

// grid is a model with side * side states. Each step goes right or up, and heals.
func grid(side int) Model[point] {
	return Model[point]{
		Next: func(p *point, yield func(*point, Step)) {
			yield(&point{min(p.x+1, side-1), p.y}, Step{What: "right", Heals: true})
			yield(&point{p.x, min(p.y+1, side-1)}, Step{What: "up", Heals: true})
		},
		Broken: func(*point) string { return "" },
		AtRest: func(p *point) bool { return *p == point{side - 1, side - 1} },
	}
}

func TestEachStateIsVisitedOnce(t *testing.T) {
	if r := Search(grid(100)); r.Broken != "" || r.States != 100*100 {
		t.Errorf("got %v", r)
	}
}

func TestPathToAStateWithoutRest(t *testing.T) {
	m := grid(5)
	m.AtRest = func(p *point) bool { return *p == point{4, 1} }
	up := Step{What: "up", Heals: true}
	if r := Search(m); r.Broken != NoRest || !slices.Equal(r.Path, []Step{up, up}) {
		t.Errorf("got %v", r)
	}
}
