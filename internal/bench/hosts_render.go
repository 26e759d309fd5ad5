package main

import (
	"fmt"
	"math"
	"strconv"
)

// lead says how many times better a lane is than the better peer: the median of the runs' ratios.
// For every figure but a rate, less is better. A run without a peer is left out.
func (r *results) lead(f ref) (float64, bool) {
	m := r.Works[f.work]
	if m == nil {
		return 0, false
	}
	merit := func(lane string, run int) float64 {
		if run >= len(m.Samples[lane]) {
			return 0
		}
		v := m.Samples[lane][run][f.figure]
		if f.figure != rateFigure && v > 0 {
			return 1 / v
		}
		return v
	}
	var ratios []float64
	for run := range m.Samples[f.lane] {
		best := max(merit(laneEtcd, run), merit(laneNATS, run), merit(lanePostgres, run),
			merit(laneSQLite, run))
		if best > 0 {
			ratios = append(ratios, merit(f.lane, run)/best)
		}
	}
	s, ok := statOf(ratios)
	return s.median, ok
}

// rounded writes a figure with so many digits that count, and with commas.
func rounded(v float64, digits int) string {
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'e', digits-1, 64), 64)
	switch {
	case v >= 1000 && v < 10_000:
		return fmt.Sprintf("%d,%03d", int(v)/1000, int(v)%1000)
	case v >= 0.1 && v < 10:
		return strconv.FormatFloat(v, 'f', digits-1-int(math.Floor(math.Log10(v))), 64)
	}
	return number(v)
}

// scaleNote keeps a trial from passing for a measurement.
func scaleNote(scale float64) string {
	if scale == 1 {
		return ""
	}
	return fmt.Sprintf(" A trial, with only %g of the entries.", scale)
}

func (r *results) hostsCell(h *hostWork, store string) string {
	s, ok := r.of(ref{h.name, store, h.figure()})
	if !ok {
		return "–"
	}
	if h.figure() == pauseFigure {
		return rounded(s.median, 2) + " s"
	}
	p99, _ := r.of(ref{h.name, store, "p99 µs"})
	note := shortSeconds(p99.median / 1e6)
	if errs, _ := r.of(ref{h.name, store, "errors"}); errs.median > 0 {
		note += ", errors: " + number(math.Ceil(errs.median))
	}
	if repeats, _ := r.of(ref{h.name, store, repeatsFigure}); repeats.max > 0 {
		note += ", repeated after a change of leader"
	}
	return fmt.Sprintf("%s (%s)", rate(s.median), note)
}

func rate(v float64) string {
	if v < 100 {
		return rounded(v, 2)
	}
	return rounded(v, 3)
}

// medianCell has only the median of the runs.
func (r *results) medianCell(f ref, label func(float64) string) string {
	s, ok := r.of(f)
	if !ok {
		return "–"
	}
	return label(s.median)
}

// serviceCell has the median of the runs, and their range.
func (r *results) serviceCell(h *hostWork, store string) string {
	s, ok := r.of(ref{h.name, store, h.figure()})
	if !ok {
		return "–"
	}
	if h.figure() != rateFigure { // a time in microseconds
		return fmt.Sprintf("%s ms (%s–%s)", rate(s.median/1e3), rate(s.min/1e3), rate(s.max/1e3))
	}
	return fmt.Sprintf("%s (%s–%s)", rate(s.median), rate(s.min), rate(s.max))
}
