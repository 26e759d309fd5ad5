package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv/internal/bench/millions"
)

// millionsTable has a column for each store and size that was measured.
func (r *results) millionsTable() string {
	prefix := millionsWork().name + "-"
	var sizes []int
	for name := range r.Works {
		suffix, ok := strings.CutPrefix(name, prefix)
		records, err := strconv.Atoi(suffix)
		if ok && err == nil {
			sizes = append(sizes, records)
		}
	}
	if len(sizes) == 0 {
		return unpublished
	}
	slices.Sort(sizes)

	head := []string{"Task"}
	var names, stores []string
	for _, store := range millionsWork().lanes {
		for _, records := range sizes {
			name := fmt.Sprint(prefix, records)
			if len(r.Works[name].Samples[store]) > 0 {
				title := fmt.Sprintf("%s, %g million", storeNames[store], float64(records)/1e6)
				head = append(head, title)
				names = append(names, name)
				stores = append(stores, store)
			}
		}
	}

	rows := [][]string{head}
	for _, task := range []struct{ figure, title string }{
		{millions.Load, "`Load`, or `COPY`"},
		{millions.Scan, "A scan of all records"},
		{millions.Check, "`Check`"},
		{millions.Backup, "A backup"},
		{millions.Archive, "The archive's first restore point"},
		{millions.Delete,
			"`DeleteAll` of a tenth, or `DELETE` and `VACUUM`, for each million deleted"},
		{millions.Index, "A new index"},
		{millions.SlowestUpdate, "The slowest update meanwhile, in seconds"},
		{millions.Failures, "Requests that failed meanwhile"},
		{millions.LiveHeap, "The peak of the live heap, in MiB"},
	} {
		row := []string{task.title}
		for i, name := range names {
			row = append(row, r.medianCell(ref{name, stores[i], task.figure}, rate))
		}
		rows = append(rows, row)
	}
	var b strings.Builder
	table(&b, rows)
	return b.String() + "\n" + r.origins("Columns", names)
}
