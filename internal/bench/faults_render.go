package main

import (
	"slices"
	"strings"
)

// faultsTable has a row for each figure by which a work with a fault is judged.
func (r *results) faultsTable() string {
	rows := [][]string{{"Fault", "Figure", "Hessonite", "etcd", "Target", "Reached"}}
	for _, w := range faultWorks() {
		if r.Works[w.name] == nil {
			continue
		}
		title := sentence(w.title)
		for _, figure := range w.shown {
			row := []string{title, figure, "–", "–", "", ""}
			for i, store := range []string{laneKV, laneEtcd} {
				if s, ok := r.of(ref{w.name, store, figure}); ok {
					row[2+i] = number(s.median)
				}
			}
			if i := slices.IndexFunc(w.targets, func(g target) bool {
				return g.of.figure == figure && !g.onlyTells
			}); i >= 0 {
				g := w.targets[i]
				_, row[4], row[5] = r.judged(g)
				if g.per.lane == laneEtcd {
					row[4] += " × etcd"
				} else if g.per.lane == laneKV {
					row[4] += " × healthy"
				}
			}
			rows, title = append(rows, row), ""
		}
	}
	if len(rows) == 1 {
		return ""
	}
	var b strings.Builder
	table(&b, rows)
	return b.String()
}
