package kvprom

import (
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

func causeLabel(a cluster.Ailment) string { return strings.ReplaceAll(a.String(), " ", "_") }

var healthFamilies = []family{
	{Definition{Topic: "Health", Name: "hessonite_member_sick", Type: Gauge,
		Labels: []string{"member", "cause"}, Only: "for members that are sick",
		Help: "1 for each sick member of any group, with the cause: starved, slow_link, " +
			"unreachable, slow_disk, full_disk, hung_disk or failed_store."},
		func(s *kv.Status, put put) {
			for _, m := range s.Sick {
				put(1, m.ID, causeLabel(m.Ailment))
			}
		}},
	{Definition{Topic: "Health", Name: "hessonite_replica_sidelined", Type: Gauge,
		Labels: []string{"replica", "cause"}, Only: "of a primary, for replicas that are sidelined",
		Help: "1 for each replica that is kept out of the in-sync set. The cause is that of a " +
			"sick member, or far, which is healthy."},
		func(s *kv.Status, put put) {
			for _, r := range s.Replicas {
				if r.Cause != cluster.Well {
					put(1, r.ID, causeLabel(r.Cause))
				}
			}
		}},
	{Definition{Topic: "Health", Name: "hessonite_replica_distance_seconds", Type: Gauge,
		Labels: []string{"replica"}, Only: "of a primary under kvhost, once it is known",
		Help: "The shortest round trip that was seen to the replica's host. Each write waits at " +
			"least that long while the replica is in sync."},
		func(s *kv.Status, put put) {
			for _, r := range s.Replicas {
				if r.Distance > 0 {
					put(r.Distance.Seconds(), r.ID)
				}
			}
		}},
	{Definition{Topic: "Health", Name: "hessonite_lease_renewal_seconds", Type: Gauge,
		Only: "of a primary, once it is known",
		Help: "How long a renewal of the lease usually takes: the way to the voters, and their " +
			"flushes."},
		when(func(s *kv.Status) bool { return leads(s) && s.Renewal > 0 },
			func(s *kv.Status) float64 { return s.Renewal.Seconds() })},
}
