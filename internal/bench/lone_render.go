package main

import (
	"strings"

	"github.com/hessonite/kv/internal/bench/lone"
)

// loneTable has the processor time and the rate of each row.
func (r *results) loneTable(size loneSize) string {
	rows := [][]string{{"Work", "Hessonite", "SQLite", "Lead",
		"Hessonite, a second", "SQLite, a second", "Lead"}}
	micros := func(v float64) string { return shortSeconds(v / 1e6) }
	var names []string
	for _, row := range lone.Rows() {
		name := size.work(row).name
		if r.Works[name] == nil {
			continue
		}
		names = append(names, name)
		cells := []string{sentence(row.Title)}
		add := func(figure string, label func(float64) string) {
			own := ref{name, laneKV, figure}
			peer := ref{name, laneSQLite, figure}
			cells = append(cells,
				r.medianCell(own, label), r.medianCell(peer, label), r.leadCell(own))
		}
		if row.Name == lone.Disk {
			add(bytesFigure, rate)
			cells = append(cells, "", "", "")
		} else {
			add(cpuFigure, micros)
			add(rateFigure, rate)
		}
		rows = append(rows, cells)
	}
	if len(names) == 0 {
		return unpublished
	}
	var b strings.Builder
	table(&b, rows)
	return b.String() + "\n" + r.origins("Rows", names)
}

// lonePanels are the rows that the chart shows.
func lonePanels() []bars {
	panel := func(name, row string) bars {
		return bars{name: "Lone host: " + name, work: "lone-small-" + row, figure: rateFigure,
			label: rate, stores: []string{laneKV, laneSQLite}}
	}
	return []bars{
		panel("get a record", "get"),
		panel("page of 20", "page"),
		panel("page after a restart", "page-cold"),
		panel("update, 16 writers", "update-keys-16"),
		panel("update, one writer", "update-keys-1"),
		panel("load a record", "load"),
	}
}
