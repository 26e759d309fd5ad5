package main

import "github.com/hessonite/kv/internal/bench/member"

// tenthOfTable is a tenth of what 100,000 records and their index entries take in the cache.
const tenthOfTable = 4 << 20

// recordWorks measure a table with two indexes, in one process. ChangeText comes before the other
// writes, because it needs the index keys as they were loaded.
func recordWorks() []hostWork {
	plain := setup{entries: 100_000, size: 100, records: true, alone: true}
	uncached, flushed := plain, plain
	uncached.cache, flushed.flush = tenthOfTable, true
	all := []hostWork{
		{name: "records-list", title: "list a tenant's first 20 of 100,000 records, by an index",
			setup: plain, do: member.ListRecords, want: 2.5, chart: panel{"Page of 20 records", 1}},
		{name: "records-list-all", title: "the same, beginning anywhere",
			setup: plain, do: member.ListAnywhere, want: 2.5},
		{name: "records-write-none", title: "replace a record, and change no index key",
			setup: plain, do: member.ChangeText, longer: 2, want: 1.2},
		{name: "records-write-one", title: "the same, and change one of its two index keys",
			setup: plain, do: member.ChangeScore, longer: 3, want: 1.2},
		{name: "records-list-mixed", title: "nine pages for each such write",
			setup: plain, do: member.ListBesideWrites},
		{name: "records-write", title: "replace a record, and change both index keys",
			setup: plain, do: member.Overwrite, longer: 3, want: 0.7,
			chart: panel{"Write a record with two indexes", 3}},
		{name: "records-list-large", title: "list 20 in a table ten times as large as the cache",
			setup: uncached, do: member.ListAnywhere, want: 0.45,
			chart: panel{"The same, not cached", 2}},
		{name: "records-write-flushed", title: "replace a record and both index keys, flushed",
			setup: flushed, do: member.Overwrite},
	}
	for i := range all {
		all[i].at = atLeader
		all[i].peers = []string{lanePostgres}
	}
	return all
}
