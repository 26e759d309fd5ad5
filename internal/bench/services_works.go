package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/bench/member"
)

// lanePostgres is one server on loopback, with River for jobs and pgx for records.
const lanePostgres = "postgres"

// serviceWorks measure kvqueue and kvtable, with and without flushes.
func serviceWorks() (all []hostWork) {
	for _, flush := range []bool{false, true} {
		name := ""
		note := ""
		chart := panel{"Put and run a job", 4}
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
	return slices.Concat(all, recordWorks(), screenWorks(), orderWorks())
}

const servicesBegin = "<!-- internal/bench -render writes this table of records and jobs -->\n"

func (r *results) servicesTable() string {
	rows := [][]string{{"Work", "Hessonite", "PostgreSQL", "NATS"}}
	for _, h := range serviceWorks() {
		if r.Works[h.name] == nil {
			continue
		}
		row := []string{sentence(h.title)}
		for _, store := range []string{laneKV, lanePostgres, laneNATS} {
			row = append(row, r.serviceCell(&h, store))
		}
		rows = append(rows, row)
	}
	var b strings.Builder
	table(&b, rows)
	return b.String()
}

// serviceCell has the median of the runs, and their range.
func (r *results) serviceCell(h *hostWork, store string) string {
	s, ok := r.of(ref{h.name, store, h.figure()})
	if !ok {
		return "–"
	} else if h.paced {
		return fmt.Sprintf("%s ms (%s–%s)", rate(s.median/1e3), rate(s.min/1e3), rate(s.max/1e3))
	} else if h.figure() == cpuFigure {
		return fmt.Sprintf("%s ms of processor time (%s–%s)",
			rate(s.median/1e3), rate(s.min/1e3), rate(s.max/1e3))
	}
	return fmt.Sprintf("%s (%s–%s)", rate(s.median), rate(s.min), rate(s.max))
}
