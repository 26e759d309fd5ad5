package diagnose

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// This file has the words for what ails a host. The page of a node and the report of the cluster
// share them.

// slowRenewal is how long a renewal of a lease may take before it is worth a word. From there on,
// leases are longer than the default.
const slowRenewal = 250 * time.Millisecond

const (
	adviceDisk   = "Check that disk, and what else uses it."
	adviceLink   = "Check its network in both directions, and that its port is open."
	adviceCPU    = `Give it more CPUs, or see "A busy service" in docs/tasks/deploy.md.`
	adviceVoters = "Give the voters faster disks, or keep other work away from those."

	adviceFailover = "%s is in sync, and takes over within seconds. If failover is manual, order " +
		"it. No acknowledged write is lost:"

	// weaker says what a sidelined member costs.
	weaker = "Meanwhile it cannot take over, and lacks the latest writes."
)

// diagnosis describes an ailment.
type diagnosis struct {
	kind   string // of the problem
	says   string // follows "b is sick: "
	advice string
}

func diagnosisOf(a cluster.Ailment) diagnosis {
	switch a {
	case cluster.Starved:
		return diagnosis{"sick_cpu", "its processors are overloaded", adviceCPU}
	case cluster.SlowLink:
		return diagnosis{"sick_link", "its link is slow, or breaks again and again", adviceLink}
	case cluster.Unreachable:
		return diagnosis{"sick_link", "its link to its group is down",
			"See that it runs. " + adviceLink}
	case cluster.SlowDisk:
		return diagnosis{"sick_disk", "its disk is slow", adviceDisk}
	case cluster.FullDisk:
		return diagnosis{"sick_disk", "its disk is full", "Free space on that disk."}
	case cluster.Unknown:
		return diagnosis{"sick_host", "it has held writers up, and the cause is unknown",
			"If that lasts or recurs, check its disk, its network and its processors."}
	case cluster.HungDisk:
		return diagnosis{"sick_disk", "its disk hangs", adviceDisk}
	}
	return diagnosis{"sick_disk", "its store has failed", adviceDisk}
}

// ailmentName returns an ailment for JSON.
func ailmentName(a cluster.Ailment) string {
	if a == cluster.Well {
		return ""
	}
	return a.String()
}

// secondsIfKnown returns a time for JSON. Zero means that it is not known.
func secondsIfKnown(d time.Duration) float64 {
	if d <= 0 {
		return -1
	}
	return d.Seconds()
}

func millis(d time.Duration) string { return words.Delay(d.Seconds()) }
