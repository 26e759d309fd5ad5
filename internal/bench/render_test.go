package main

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// drawn reads an SVG: its texts, and how many there are of each element. It fails if that is no
// XML, or a number in it is none.
func drawn(t *testing.T, svg []byte) (texts []string, elements map[string]int) {
	t.Helper()
	d, elements := xml.NewDecoder(bytes.NewReader(svg)), map[string]int{}
	for {
		tok, err := d.Token()
		if errors.Is(err, io.EOF) {
			return texts, elements
		}
		if err != nil {
			t.Fatalf("%v in %s", err, svg)
		}
		switch tok := tok.(type) {
		case xml.StartElement:
			elements[tok.Name.Local]++
			for _, a := range tok.Attr {
				if !slices.Contains([]string{"x", "y", "x1", "x2", "y1", "y2", "cx", "cy", "width", "height", "r"}, a.Name.Local) {
					continue
				}
				if v, err := strconv.ParseFloat(a.Value, 64); err != nil || math.IsNaN(v) || v < 0 || v > plotWidth {
					t.Errorf("%s of %s is %q", a.Name.Local, tok.Name.Local, a.Value)
				}
			}
		case xml.CharData:
			if s := strings.TrimSpace(string(tok)); s != "" {
				texts = append(texts, s)
			}
		}
	}
}

func TestShortSeconds(t *testing.T) {
	for v, want := range map[float64]string{1e-9: "1 ns", 1e-6: "1 µs", 0.00012: "120 µs", 1e-3: "1 ms", 0.0123: "12 ms", 1: "1 s", 1234: "1234 s"} {
		if got := shortSeconds(v); got != want {
			t.Errorf("%g s is written %q, not %q", v, got, want)
		}
	}
}

// everything are results with all that a plot needs.
func everything() *results {
	of := func(lanes ...string) *measured {
		return &measured{Title: "t", Runs: 1, Scale: 1, Order: lanes, Samples: map[string][]figures{}}
	}
	r := &results{Works: map[string]*measured{
		"hosts-overwrite": of(laneKV, laneEtcd),
		"primary-hung":    of(laneKV, laneEtcd),
	}}
	for _, m := range r.Works {
		for _, l := range m.Order {
			m.Samples[l] = []figures{{rateFigure: 1e4, longestFigure: 2}}
		}
	}
	return r
}

func TestRender(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "made")
	if err := everything().render(dir); err != nil {
		t.Fatal(err)
	}
	tables, err := os.ReadFile(filepath.Join(dir, "tables.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range plots() {
		svg, err := os.ReadFile(filepath.Join(dir, p.file))
		if err != nil {
			t.Error(err)
			continue
		}
		drawn(t, svg)
		if listed := slices.ContainsFunc(described(), func(w work) bool { return w.name == p.work }); listed && !bytes.Contains(tables, []byte(p.file)) {
			t.Errorf("the tables do not show %s", p.file)
		}
	}
	if !bytes.Contains(tables, []byte("## Targets")) || bytes.Contains(tables, []byte("NaN")) {
		t.Errorf("the tables are %s", tables)
	}
}

func TestRenderLeavesOutWhatIsMissing(t *testing.T) {
	dir := t.TempDir()
	r := everything()
	delete(r.Works, "primary-hung")
	if err := r.render(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "faults.svg")); err == nil {
		t.Error("faults.svg was drawn")
	}
	if _, err := os.Stat(filepath.Join(dir, "hosts.svg")); err != nil {
		t.Error(err)
	}
}

func TestTables(t *testing.T) {
	r := resultsOf("x|s", 1, 3, 2)
	r.Works["w"].Order = append(r.Works["w"].Order, "b")
	r.Works["w"].Samples["b"] = []figures{{"y": 5, "z": 6}}
	var b strings.Builder
	table(&b, r.cells("w", r.Works["w"]))
	want := "|  | a | b |\n| --- | --- | --- |\n| x\\|s | 2 (1 – 3, 100 %) | – |\n| y | – | 5 |\n| z | – | 6 |\n"
	if b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &b, want)
	}
}
