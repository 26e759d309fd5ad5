package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/bench/member"
)

var storeNames = map[string]string{laneKV: "Hessonite", laneEtcd: "etcd", laneNATS: "NATS",
	lanePostgres: "PostgreSQL", laneSQLite: "SQLite"}

// unpublished stands in a page for a table without figures.
const unpublished = "These works have no published figures.\n"

// generatedTable matches a table that renderPage writes. Its groups are the line before the table,
// the table's name, and the line after it.
var generatedTable = regexp.MustCompile(
	`(?s)(<!-- internal/bench -render writes this table of ([\w-]+) -->\n)` +
		`.*?(<!-- end of the table -->\n)`)

// renderPage replaces the tables in a page, if there is such a page.
func (r *results) renderPage(file string) error {
	page, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if !generatedTable.Match(page) {
		return fmt.Errorf("%s has no lines that match %v", file, generatedTable)
	}
	tables := r.pageTables()
	text := generatedTable.ReplaceAllStringFunc(string(page), func(old string) string {
		part := generatedTable.FindStringSubmatch(old)
		table, ok := tables[part[2]]
		if !ok {
			err = fmt.Errorf("%s asks for a table of %s, and there is none", file, part[2])
		}
		return part[1] + table + part[3]
	})
	if err != nil {
		return err
	}
	return os.WriteFile(file, []byte(text), 0o644)
}

// pageTables returns the tables that a page may ask for, by name.
func (r *results) pageTables() map[string]string {
	works := map[string][]hostWork{}
	for _, h := range hostWorks() {
		if r.Works[h.name] != nil {
			works[h.table()] = append(works[h.table()], h)
		}
	}
	tables := map[string]string{
		"keys":     r.comparison(works["keys"], r.hostsCell, laneEtcd, laneNATS),
		"jobs":     r.comparison(works["jobs"], r.serviceCell, lanePostgres, laneNATS),
		"records":  r.comparison(works["records"], r.serviceCell, lanePostgres),
		"screens":  r.comparison(works["screens"], r.serviceCell, lanePostgres),
		"orders":   r.comparison(works["orders"], r.serviceCell, lanePostgres),
		"bookings": r.comparison(works["bookings"], r.serviceCell, lanePostgres),
		"faults":   r.faultsTable(),
		"catchup":  r.catchupTable(),
		"millions": r.millionsTable(),
		"PostgreSQL": r.headlines("Operations per second, on two shared cores",
			lanePostgres, postgresHeadlines),
		"SQLite": r.headlines("Operations per second, on one host with two million records",
			laneSQLite, sqliteHeadlines),
	}
	for _, size := range loneSizes() {
		tables[size.name] = r.loneTable(size)
	}
	return tables
}

// table returns the name of the table in which a page shows the work.
func (h *hostWork) table() string {
	switch {
	case h.do == member.PutJobs:
		return "jobs"
	case h.setup.bookings:
		return "bookings"
	case h.do == member.ListScreen:
		return "screens"
	case h.do == member.Trade:
		return "orders"
	case h.setup.records:
		return "records"
	}
	return "keys"
}

// comparison is a table with a row for each work, followed by the origin of its figures.
func (r *results) comparison(
	works []hostWork, cell func(*hostWork, string) string, peers ...string,
) string {
	if len(works) == 0 {
		return unpublished
	}
	stores := append([]string{laneKV}, peers...)
	head := []string{"Work"}
	for _, store := range stores {
		head = append(head, storeNames[store])
	}
	rows := [][]string{append(head, "Lead")}
	var names []string
	for _, h := range works {
		names = append(names, h.name)
		row := []string{sentence(h.title)}
		for _, store := range stores {
			row = append(row, cell(&h, store))
		}
		rows = append(rows, append(row, r.leadCell(ref{h.name, laneKV, h.figure()})))
	}
	var b strings.Builder
	table(&b, rows)
	return b.String() + "\n" + r.origins("Rows", names)
}

// leadCell marks a loss with bold type.
func (r *results) leadCell(f ref) string {
	lead, ok := r.lead(f)
	switch {
	case !ok:
		return ""
	case lead < 1:
		return "**" + rounded(lead, 2) + "**"
	}
	return rounded(lead, 2)
}

// origins says on which commit, and how, the works were measured. If they differ in that, it has a
// line for each set of rows or columns, which label names.
func (r *results) origins(label string, works []string) string {
	var lines []string
	rows := map[string][]string{}
	for i, name := range works {
		m := r.Works[name]
		where := m.Machine
		for _, lane := range m.Order {
			if m.Versions[lane] != "" {
				where += ", with " + storeNames[lane] + " " + m.Versions[lane]
			}
		}
		line := fmt.Sprintf("Commit %s on %s. Runs: %d, with %s.%s",
			m.Commit, where, m.Runs, m.Method, scaleNote(m.Scale))
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
		rows[line] = append(rows[line], fmt.Sprint(i+1))
	}
	if len(lines) == 1 {
		return lines[0] + "\n"
	}
	var b strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&b, "- %s %s: %s\n", label, strings.Join(rows[line], ", "), line)
	}
	return b.String()
}
