package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// publishedDir has the published results. The path begins at the root of the project.
const publishedDir = "/docs/internals/performance"

// plot is a file with a plot of a work.
type plot struct {
	work, file, title string
	draw              func(r *results, title string) []byte // nil if a figure that it needs is missing
}

func plots() []plot {
	return []plot{
		{"hosts-overwrite", "hosts.svg", "Calls a second, beside other stores", drawHosts},
		{"primary-hung", "faults.svg", "A sick host, beside embedded etcd", drawFaults},
	}
}

// render writes plots and tables into a directory, and tables into the page of the same name. If
// that is the project's published page, the project's README gets its tables too.
func (r *results) render(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	files := map[string][]plot{}
	for _, p := range plots() {
		b := p.draw(r, p.title)
		if b == nil {
			continue
		}
		if err := os.WriteFile(filepath.Join(dir, p.file), b, 0o644); err != nil {
			return fmt.Errorf("write a plot: %w", err)
		}
		files[p.work] = append(files[p.work], p)
	}
	tables := r.tables(described(), files)
	if err := os.WriteFile(filepath.Join(dir, "tables.md"), []byte(tables), 0o644); err != nil {
		return fmt.Errorf("write the tables: %w", err)
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if err := r.renderPage(dir + ".md"); err != nil {
		return err
	}
	root, isPublished := strings.CutSuffix(dir, filepath.FromSlash(publishedDir))
	if !isPublished {
		return nil
	}
	return r.renderPage(filepath.Join(root, "README.md"))
}

// shortSeconds writes a time with two digits that count: 1 ms, 20 s.
func shortSeconds(v float64) string {
	for _, u := range []struct {
		of   time.Duration
		name string
	}{{time.Second, "s"}, {time.Millisecond, "ms"}, {time.Microsecond, "µs"}} {
		if n := v / u.of.Seconds(); n >= 0.9995 {
			if n >= 99.5 {
				return fmt.Sprintf("%.0f %s", n, u.name)
			}
			return strconv.FormatFloat(n, 'g', 2, 64) + " " + u.name
		}
	}
	return strconv.FormatFloat(v*1e9, 'g', 2, 64) + " ns"
}
