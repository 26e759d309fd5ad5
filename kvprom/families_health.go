package kvprom

import (
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

func causeLabel(a cluster.Ailment) string { return strings.ReplaceAll(a.String(), " ", "_") }

var overloadCauses = []string{
	"disk", "replica", "sync", "link", "answers", "key", "ranges", "scans", "requests",
}

var healthFamilies = []family{
	{Definition{Topic: "Health", Name: "hessonite_member_sick", Type: Gauge,
		Labels: []string{"member", "cause"}, Only: "for each sick member",
		Help: "1 for each sick member of any group. The label cause is starved, slow_link, " +
			"unreachable, slow_disk, full_disk, hung_disk, failed_store or unknown."},
		func(s *kv.Status, put put) {
			for _, m := range s.Sick {
				put(1, m.ID, causeLabel(m.Ailment))
			}
		}},
	{Definition{Topic: "Health", Name: "hessonite_replica_sidelined", Type: Gauge,
		Labels: []string{"replica", "cause"},
		Only:   "on a primary, for each sidelined replica",
		Help: "1 for each replica that the primary keeps out of the in-sync set. The label cause " +
			"has the same values as in hessonite_member_sick, plus the value far for a replica " +
			"that is healthy but far away."},
		func(s *kv.Status, put put) {
			for _, r := range s.Replicas {
				if r.Cause != cluster.Well {
					put(1, r.ID, causeLabel(r.Cause))
				}
			}
		}},
	{Definition{Topic: "Health", Name: "hessonite_replica_distance_seconds", Type: Gauge,
		Labels: []string{"replica"},
		Only:   "on a primary that runs under kvhost, once the value is known",
		Help: "Shortest round-trip time measured to the replica's host. While the replica is in " +
			"sync, each write takes at least this long."},
		func(s *kv.Status, put put) {
			for _, r := range s.Replicas {
				if r.Distance > 0 {
					put(r.Distance.Seconds(), r.ID)
				}
			}
		}},
	{Definition{Topic: "Health", Name: "hessonite_lease_renewal_seconds", Type: Gauge,
		Only: "on a primary, once the value is known",
		Help: "How long the primary usually needs to renew its lease. The time includes the " +
			"network trip to the voters and the voters' disk flushes."},
		when(func(s *kv.Status) bool { return leads(s) && s.Renewal > 0 },
			func(s *kv.Status) float64 { return s.Renewal.Seconds() })},
	{Definition{Topic: "Health", Name: "hessonite_overload_refusals_total", Type: Counter,
		Labels: []string{"cause"},
		Help: "Requests that the node has turned away with ErrOverloaded, whichever node had the " +
			"call. The label cause names what could not keep up: disk, replica, sync, link, " +
			"answers, key, ranges, scans or requests."},
		func(s *kv.Status, put put) {
			for _, cause := range overloadCauses {
				put(float64(s.Overload.Refused[cause]), cause)
			}
		}},
	{Definition{Topic: "Health", Name: "hessonite_clock_offset_seconds", Type: Gauge,
		Help: "How far the host's wall clock is ahead of the cluster's time. The value is " +
			"negative if the clock is behind."},
		always(func(s *kv.Status) float64 { return s.Clock.Offset.Seconds() })},
	{Definition{Topic: "Health", Name: "hessonite_clock_dispute_seconds", Type: Gauge,
		Help: "How far the voters' clocks are apart while no majority of them agrees, and " +
			"otherwise 0."},
		always(func(s *kv.Status) float64 { return s.Clock.Dispute.Seconds() })},
}
