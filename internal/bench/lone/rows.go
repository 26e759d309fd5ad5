package lone

import (
	"fmt"
	"time"
)

// Row is one thing that is measured.
type Row struct{ Name, Title string }

// Disk is the name of the row that has only Bytes.
const Disk = "disk"

// Rows returns all rows, in the order of a table.
func Rows() []Row {
	return []Row{
		{"get", "get a record, warm"},
		{"get-cold", "the same after a restart"},
		{"page", "a page of 20 by an index, warm"},
		{"page-cold", "the same after a restart"},
		{"filter", "filter a tenant without an index, warm"},
		{"filter-cold", "the same after a restart"},
		{"update-16", "update no index key, 16 writers"},
		{"update-1", "the same with one writer"},
		{"update-keys-16", "update two index keys, 16 writers"},
		{"update-keys-1", "the same with one writer"},
		{"load", "load, for each record"},
		{"index", "a new index, for each record"},
		{"delete", "delete a tenant, for each of its records"},
		{"start", "start"},
		{Disk, "bytes on disk, for each record"},
	}
}

// Config says how to measure a store.
type Config struct {
	Dir     string        // is empty, and gets the store's files
	Records int           // at least 1,000, and a multiple of ten
	Window  time.Duration // as for usage.Measure; with 0, nothing waits for the background
}

// Result is one row of one store. Its figures are for one operation.
type Result struct {
	Micros  float64 // of processor time
	Rate    float64 // operations a second
	Bytes   float64
	answers digest
}

// Results are by the names of their rows.
type Results map[string]Result

// Agree returns an error unless two stores have given the same answers in all rows.
func Agree(a, b Results) error {
	for _, row := range Rows() {
		if a[row.Name].answers != b[row.Name].answers {
			return fmt.Errorf("the answers differ in the row %s", row.Name)
		}
	}
	return nil
}
