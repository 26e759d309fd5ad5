package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// plot is a file with a plot of a work.
type plot struct {
	work, file, title string
	draw              func(r *results, title string) []byte // nil if a figure that it needs is missing
}

func plots() []plot {
	return []plot{
		{"hosts-overwrite", "hosts.svg", "Calls a second, beside PostgreSQL with River, etcd and NATS", drawHosts},
		{"primary-hung", "faults.svg", "A sick host, beside embedded etcd", drawFaults},
	}
}

// render writes plots and tables into a directory, and tables into the page of the same name.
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
	return r.renderPage(filepath.Clean(dir) + ".md")
}

// shortSeconds writes a time with two digits that count: 1 ms, 20 s.
func shortSeconds(v float64) string {
	for _, u := range []struct {
		of   time.Duration
		name string
	}{{time.Second, "s"}, {time.Millisecond, "ms"}, {time.Microsecond, "µs"}} {
		if n := v / u.of.Seconds(); n >= 0.9995 {
			if n >= 100 {
				return fmt.Sprintf("%.0f %s", n, u.name)
			}
			return strconv.FormatFloat(n, 'g', 2, 64) + " " + u.name
		}
	}
	return strconv.FormatFloat(v*1e9, 'g', 2, 64) + " ns"
}
