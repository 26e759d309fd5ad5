package main

import (
	"fmt"
	"slices"
)

// The charts of the README have a panel for each work. Their sizes are in pixels.
const (
	panelColumns, panelWidth          = 3, 250
	panelLeft, panelTop, panelMargins = 10, 84, 46
	panelNames, panelBar, panelRow    = 76, 112, 20
)

// bars is a panel with one figure of a work. It has a scale of its own, because the figures of
// different works differ a hundredfold.
type bars struct {
	name, work, figure string
	label              func(float64) string
	stores             []string
	lacks              string // the store that does not offer the work, if any
}

func drawHosts(r *results, title string) []byte {
	works := slices.DeleteFunc(hostWorks(), func(h hostWork) bool { return h.chart.name == "" })
	slices.SortStableFunc(works, func(a, b hostWork) int { return a.chart.place - b.chart.place })
	var panels []bars
	for _, h := range works {
		p := bars{name: h.chart.name, work: h.name, figure: rateFigure, label: rate,
			stores: []string{laneKV, laneEtcd, laneNATS}}
		if h.peers != nil {
			p.stores = append([]string{laneKV}, h.peers...)
		} else if h.noNATS {
			p.lacks = laneNATS
		}
		panels = append(panels, p)
	}
	return r.drawPanels(title,
		"Records in one process, keys and jobs on three hosts. All share two cores. Longer is better.",
		append(panels, lonePanels()...))
}

func drawFaults(r *results, title string) []byte {
	panel := func(name, work, figure, unit string) bars {
		return bars{name: name, work: work, figure: figure, stores: []string{laneKV, laneEtcd},
			label: func(v float64) string { return rounded(v, 2) + unit }}
	}
	return r.drawPanels(title,
		"One of three hosts stays sick for a minute, beside four writers. Shorter is better.",
		[]bars{
			panel("Primary's disk hangs: pause", "primary-hung", longestFigure, " s"),
			panel("Primary's disk is full: pause", "primary-full", longestFigure, " s"),
			panel("Primary's port is closed: pause", "primary-port", longestFigure, " s"),
			panel("Replica is slow: median write", "replica-link-200ms", lateP50, " ms"),
			panel("Replica's disk hangs: time lost", "replica-hung", stillFigure, " %"),
			panel("Raft leader's disk is slow: pauses", "voter-300ms", pausesFigure, ""),
		})
}

// drawPanels leaves out the works that were not measured. It returns nil if none is left.
func (r *results) drawPanels(title, subtitle string, panels []bars) []byte {
	panels = slices.DeleteFunc(panels, func(p bars) bool {
		_, ok := r.of(ref{p.work, laneKV, p.figure})
		return !ok
	})
	if len(panels) == 0 {
		return nil
	}
	rows, scale := (len(panels)+panelColumns-1)/panelColumns, 1.0
	height := panelMargins + len(slices.MaxFunc(panels,
		func(a, b bars) int { return len(a.stores) - len(b.stores) }).stores)*panelRow
	s := newSketch(title, panelLeft, panelTop+rows*height-28)
	for i, p := range panels {
		x, y := panelLeft+i%panelColumns*panelWidth, panelTop+i/panelColumns*height
		r.drawPanel(s, p, float64(x), float64(y))
		scale = min(scale, r.Works[p.work].Scale)
	}
	s.text(panelLeft, 45, "start", subtitle+scaleNote(scale), "")
	return s.end()
}

func (r *results) drawPanel(s *sketch, p bars, x, y float64) {
	most := 1e-9 // all figures may be zero
	for _, store := range p.stores {
		v, _ := r.of(ref{p.work, store, p.figure})
		most = max(most, v.median)
	}
	s.text(x, y, "start", p.name, `font-weight="600"`)
	for i, store := range p.stores {
		top, left := y+9+float64(i*panelRow), x+panelNames
		s.text(x, top+12, "start", storeNames[store], `font-size="12"`)
		v, ok := r.of(ref{p.work, store, p.figure})
		switch {
		case store == p.lacks:
			s.text(left, top+12, "start", "not offered", `font-size="12" font-style="italic"`)
		case ok:
			width := v.median / most * panelBar
			fmt.Fprintf(s,
				`<rect x="%.1f" y="%.1f" width="%.1f" height="15" rx="2" fill="%s"/>`+"\n",
				left, top, width, plotColour(slices.Index(allStores(), store)))
			s.text(left+width+5, top+12, "start", p.label(v.median), `font-size="12"`)
		}
	}
}
