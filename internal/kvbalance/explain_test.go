//go:build heavy

package kvbalance

import (
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
)

func TestExplainAnEmptyPlan(t *testing.T) {
	for want, change := range map[string]func(*world){
		"about equal shares": func(*world) {},
		"Spread is off": func(w *world) {
			w.place(func(p *cluster.Placement) { p.Spread = false })
		},
		`"h01" is starv`: func(w *world) {
			w.set(1, func(h *Host) { h.Starved = true })
		},
		"Slots 64-127 hold 100 % of the data": func(w *world) { w.sizes = Sizes{1: 1 << 30} },
		"below SplitFloor": func(w *world) {
			w.sizes = Sizes{}
			w.add(3)
		},
	} {
		w := newWorld(t, 1, 3, 0, cluster.Placement{Copies: 3, Spread: true})
		change(w)
		w.settle()
		if steps := Plan(w.v, w.hosts, w.sizes); len(steps) > 0 {
			t.Errorf("%s: the plan is %v", want, steps)
		}
		if got := Explain(w.v, w.hosts, w.sizes); !strings.Contains(got, want) {
			t.Errorf("%q is missing in: %s", want, got)
		}
	}
}
