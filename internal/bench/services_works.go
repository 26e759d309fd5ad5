package main

import (
	"slices"

	"github.com/hessonite/kv/internal/bench/member"
)

// lanePostgres is one server on loopback, with River for jobs and pgx for records.
const lanePostgres = "postgres"

// screenPanels are the list screens that the chart shows: a typical one, and one without an index.
var screenPanels = map[string]panel{
	"screens-status": {"List screen with a total", 4},
	"screens-city":   {"The same without an index", 5},
}

// serviceWorks measure kvqueue and kvtable, with and without flushes.
func serviceWorks() (all []hostWork) {
	for _, flush := range []bool{false, true} {
		name := ""
		note := ""
		chart := panel{"Put and run a job", 6}
		if flush {
			name = "-flushed"
			note = ", flushed"
			chart = panel{}
		}
		jobs := setup{size: 100, flush: flush}
		queues := []string{lanePostgres, laneNATS}
		all = append(all,
			hostWork{name: "jobs-start" + name, title: "from a job's commit to its start" + note,
				setup: jobs, do: member.PutJobs, clients: 1, paced: true, peers: queues},
			hostWork{name: "jobs-rate" + name, title: "put and run jobs on three hosts" + note,
				setup: jobs, do: member.PutJobs, peers: queues, chart: chart},
			hostWork{name: "jobs-lanes" + name, title: "the same in 100 lanes" + note,
				setup: setup{size: 100, flush: flush, only: "jobs-lanes"}, do: member.PutJobs,
				keys: 100, peers: []string{lanePostgres}, want: 1})
	}
	lists := screenWorks()
	for i, h := range lists {
		lists[i].chart = screenPanels[h.name]
	}
	return slices.Concat(all, recordWorks(), lists, orderWorks())
}
