package kvprom

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hessonite/kv/cluster"
)

// votersTimeout is longer than a coordinator waits for voters that hang, and shorter than
// Prometheus waits for a scrape by default.
const votersTimeout = 5 * time.Second

func ofVoters(name string, t Type, help string, labels ...string) Definition {
	return Definition{Topic: "Voters", Name: name, Type: t, Labels: labels, Help: help,
		Only: "if the coordinator uses Raft"}
}

var voterFamilies = []struct {
	Definition
	collect func(cluster.Quorum, put)
}{
	{ofVoters("hessonite_quorum", Gauge, "1 if a majority of the voters follows a leader, else 0."),
		func(q cluster.Quorum, put put) { put(bit(q.Leader != "")) }},
	{ofVoters("hessonite_voters", Gauge,
		"Voters in the cluster, not counting voters that are still joining."),
		func(q cluster.Quorum, put put) {
			_, all := q.Count()
			put(float64(all))
		}},
	{ofVoters("hessonite_voters_up", Gauge,
		"Voters that respond to this node and currently have a vote."),
		func(q cluster.Quorum, put put) {
			voting, _ := q.Count()
			put(float64(voting))
		}},
	{ofVoters("hessonite_voter_up", Gauge,
		"1 if the voter responds and currently has a vote, else 0.", "voter"),
		func(q cluster.Quorum, put put) {
			for _, v := range q.Voters {
				put(bit(v.Votes), v.ID)
			}
		}},
	{ofVoters("hessonite_voter_leads", Gauge, "1 if the voter is the leader, else 0.", "voter"),
		func(q cluster.Quorum, put put) {
			for _, v := range q.Voters {
				put(bit(v.ID == q.Leader), v.ID)
			}
		}},
	{ofVoters("hessonite_term", Gauge, "Raft's term. It rises with each election."),
		func(q cluster.Quorum, put put) { put(float64(q.Term)) }},
	{ofVoters("hessonite_leader_changes_total", Counter,
		"How often this node has seen the Raft leader change."),
		func(q cluster.Quorum, put put) { put(float64(q.LeaderChanges)) }},
}

func (c *Collector) collectVoters(ch chan<- prometheus.Metric) {
	if c.voters == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), votersTimeout)
	defer cancel()
	q, err := c.voters.Quorum(ctx)
	if err != nil {
		return // the stats are not known, and the rest of the scrape is still good
	}
	for _, f := range voterFamilies {
		f.collect(q, c.to(ch, f.Definition))
	}
}
