package main

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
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
		if best := max(merit(laneEtcd, run), merit(laneNATS, run),
			merit(lanePostgres, run)); best > 0 {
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

// hostsTable is the table of the works on three hosts, with a line about their runs.
func (r *results) hostsTable() string {
	rows := [][]string{{"Work", "Hessonite", "etcd", "NATS", "Lead"}}
	var runs []int
	scale := 1.0
	for _, h := range hostWorks() {
		m := r.Works[h.name]
		if m == nil || h.peers != nil {
			continue
		}
		runs, scale = append(runs, m.Runs), min(scale, m.Scale)
		row := []string{sentence(h.title)}
		for _, store := range []string{laneKV, laneEtcd, laneNATS} {
			row = append(row, r.hostsCell(&h, store))
		}
		lead := ""
		if v, ok := r.lead(ref{h.name, laneKV, h.figure()}); ok && v < 1 {
			lead = "**" + rounded(v, 2) + "**"
		} else if ok {
			lead = rounded(v, 2)
		}
		rows = append(rows, append(row, lead))
	}
	if len(runs) == 0 {
		return ""
	}
	var b strings.Builder
	table(&b, rows)
	slices.Sort(runs)
	count := fmt.Sprint(runs[0])
	if most := runs[len(runs)-1]; most > runs[0] {
		count += fmt.Sprint(" to ", most)
	}
	fmt.Fprintf(&b, "\nNumber of runs behind each figure: %s.%s\n", count, scaleNote(scale))
	const plain, numbersRight = "| --- | --- | --- | --- | --- |", "|---|---:|---:|---:|---:|"
	return strings.Replace(b.String(), plain, numbersRight, 1)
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
	return fmt.Sprintf("%s (%s)", rate(s.median), note)
}

func rate(v float64) string {
	if v < 100 {
		return rounded(v, 2)
	}
	return rounded(v, 3)
}

// The table of the works on three hosts stands between these lines.
const (
	tableBegins = "<!-- internal/bench -render writes this table -->\n"
	tableEnds   = "<!-- end of the table -->\n"
)

// renderPage replaces the tables in a page, if there is such a page.
func (r *results) renderPage(file string) error {
	page, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	before, rest, _ := strings.Cut(string(page), tableBegins)
	_, after, ok := strings.Cut(rest, tableEnds)
	if !ok {
		return fmt.Errorf("%s lacks the lines %q and %q", file, tableBegins, tableEnds)
	}
	text := before + tableBegins + r.hostsTable() + tableEnds + after
	for begin, table := range map[string]func() string{
		faultsBegin: r.faultsTable, servicesBegin: r.servicesTable,
	} {
		if before, rest, wanted := strings.Cut(text, begin); wanted {
			if _, after, ok = strings.Cut(rest, tableEnds); !ok {
				return fmt.Errorf("%s lacks the line %q after %q", file, tableEnds, begin)
			}
			text = before + begin + table() + tableEnds + after
		}
	}
	return os.WriteFile(file, []byte(text), 0o644)
}
