package main

import "strings"

// headline is a row of a table in the README.
type headline struct{ title, work string }

// postgresHeadlines are on the README's first screen.
var postgresHeadlines = []headline{
	{"Enqueue and run a job (River on PostgreSQL)", "jobs-rate-flushed"},
	{"Orders derived from TPC-C, on three hosts 1 ms apart", "orders-far-one"},
	{"Replace a record, and change both its index keys", "records-write"},
	{"List 20 records of a table that exceeds Hessonite's cache", "records-list-large"},
}

var sqliteHeadlines = []headline{
	{"Get a record, warm", "lone-large-get"},
	{"List 20 records, warm", "lone-large-page"},
	{"Change two index keys, 16 writers", "lone-large-update-keys-16"},
	{"The same, one writer", "lone-large-update-keys-1"},
	{"Load a record", "lone-large-load"},
}

// headlines is a table of rates, in which bold marks the higher one. It leaves out the works that
// were not measured, and is empty if none is left.
func (r *results) headlines(title, peer string, all []headline) string {
	rows := [][]string{{title, storeNames[laneKV], storeNames[peer]}}
	for _, h := range all {
		own, hasOwn := r.of(ref{h.work, laneKV, rateFigure})
		other, hasOther := r.of(ref{h.work, peer, rateFigure})
		if !hasOwn || !hasOther {
			continue
		}
		row := []string{h.title, rate(own.median), rate(other.median)}
		if own.median > other.median {
			row[1] = "**" + row[1] + "**"
		} else {
			row[2] = "**" + row[2] + "**"
		}
		rows = append(rows, row)
	}
	if len(rows) == 1 {
		return ""
	}
	var b strings.Builder
	table(&b, rows)
	return strings.Replace(b.String(), "| --- | --- | --- |", "|---|--:|--:|", 1) // flush right
}
