//go:build openssl

package main

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp"
)

// An operator follows the pages on operations, with real processes. Every shell command comes from
// the text of a page, in its order. What the sentences between them say is done here in Go. With
// -v, the test prints each command and its output.
func TestOperations(t *testing.T) {
	t.Parallel()
	first := readRunbook(t, "../../docs/running.md")
	page := readSections(t, "../../docs/tasks/operate.md", func(title string) bool {
		return title != "Grow" // these drills keep one group
	})
	own := readGodoc(t, "../../cluster/consensus/doc.go")
	page.checkCoverage(t, append(headings(hostDrills), peerHeadings...))
	own.checkCoverage(t, headings(ownDrills, "Three hosts"))
	page.include(t, "../../docs/tasks/deploy.md",
		"Issue certificates", "Start the hosts", "Replace a certificate")
	page.include(t, "../../docs/tasks/backup.md", "One-off backups", "Restore a cluster")
	if t.Failed() {
		return
	}
	bin := installPrograms(t)
	run := func(b runbook, drills map[string][]procedure, found func(*drill)) {
		for name, procedures := range drills {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				d := newDrill(t, bin)
				found(d)
				for _, p := range procedures {
					d.follow(b, p)
				}
			})
		}
	}
	run(page, hostDrills, func(d *drill) {
		d.follow(first, procedure{"Three hosts", threeHosts})
		d.follow(first, procedure{"Connect kvctl", connectKvctl})
	})
	run(own, ownDrills, func(d *drill) {
		d.prepare(first)
		d.follow(own, procedure{"Three hosts", ownThreeHosts})
	})
}

// hostDrills follow operate.md, and some sections of other pages. Each has a cluster of its own.
var hostDrills = map[string][]procedure{
	"maintenance": {
		{"Rolling restart", rollingRestart},
		{"Rolling upgrade", rollingUpgrade},
		{"Planned failover", plannedFailover},
		{"Hosts with new addresses", newAddresses},
	},
	"replacement": {
		{"Adding a host", addHost},
		{"Removing and replacing a host", replaceHost},
	},
	"failures": {
		{"Unplanned failover", unplannedFailover},
		{"A disk that is lost", lostDisk},
		{"The only copy is damaged", repairSoundDirectory},
		{"The disk of a node", lostDiskOfNode},
		{"The disk of a voter", lostDiskOfVoter},
	},
	"quorum": {
		{"A quorum that is lost", quorumLostForAWhile},
		{"Adding a host", addHost},
		{"Disaster recovery", quorumLostForGood},
	},
	"backup and certificates": {
		{"One-off backups", backUp},
		{"Restore a cluster", restore},
		{"Issue certificates", issueCertificates},
		{"Start the hosts", startWithCertificates},
		{"Replace a certificate", replaceCertificates},
	},
}

func headings(drills map[string][]procedure, all ...string) []string {
	for _, procedures := range drills {
		for _, p := range procedures {
			all = append(all, p.heading)
		}
	}
	return all
}

var peerIDs = []string{"n1", "n2", "n3"}

const allPeers = "n1 n2 n3"

// prepare makes the secret as running.md does, and starts no host. It sets no token, so kvctl gets
// in by the secret.
func (d *drill) prepare(first runbook) {
	d.todo = first.commands["Three hosts"]
	d.run("(umask")
	d.set("export HESSONITE_SECRET")
	d.todo = first.commands["Connect kvctl"]
	d.set("export KVCTL_ADDR")
}

func threeHosts(d *drill) {
	d.run("(umask")
	d.set("export HESSONITE_SECRET")
	d.set("export KVCTL_TOKEN")
	d.set("peers")
	service := d.next("threehosts")
	for _, id := range peerIDs {
		d.services[id] = as(service, "n1", id)
	}
	d.start(peerIDs...)
}

func connectKvctl(d *drill) {
	d.set("export KVCTL_ADDR")
	d.set("export KVCTL_TOKEN")
	d.run("kvctl status -wait healthy")
	d.checkHosts(allPeers, allPeers)
}

func addHost(d *drill) {
	d.services["n4"] = d.next("threehosts")
	d.start("n4")
	d.run("kvctl status -addr")
	d.set("export KVCTL_ADDR")
	d.until(d.next("kvctl plan"), 0, " n4 ")
	d.checkHosts(allPeers, allPeers)
}

func replaceHost(d *drill) {
	drain := d.next("kvctl drain")
	d.do(drain)
	d.checkHosts("n1 n2 n4", "n1 n2 n4")

	// The operator thinks better of it. Then the host dies, and has to go all the same.
	undrain := d.todo[len(d.todo)-1]
	d.do(undrain)
	d.checkHosts("n1 n2 n4", allPeers)
	d.do("kvctl drain n4") // gives n3 a copy again
	d.do("kvctl undrain n4")
	d.checkHosts(allPeers, allPeers)
	d.kill("n3")
	d.do(drain)

	d.variables = append(d.variables, "peers=n1=10.0.0.1:7001,n2=10.0.0.2:7001,n4=10.0.0.4:7001")
	d.restartEach("kvctl status -wait healthy", "n4", "n2", "n1")
	d.set("export KVCTL_ADDR")
	d.run("kvctl status -wait settled")
	d.checkHosts("n1 n2 n4", "n1 n2 n4")
	d.next("kvctl undrain")
}

// restartEach restarts one host after the other, with a write while it is down.
func (d *drill) restartEach(wait string, ids ...string) {
	for _, id := range ids {
		d.stop(id)
		d.write()
		d.start(id)
		d.do(wait)
	}
}

func newAddresses(d *drill) {
	d.set("peers")
	d.restartEach("kvctl status -wait serving", "n3")
	d.stop("n1", "n2")
	d.start("n1", "n2")
	d.until(d.next("kvctl voters"), 0, "n3 "+d.address("10.0.0.9:7001"))
	d.report("healthy")
}

func rollingRestart(d *drill) {
	wait := d.next("kvctl status -wait healthy")
	d.do(wait)
	ids := d.roles()
	slices.Reverse(ids)
	d.restartEach(wait, ids...)
	for _, order := range []string{"pause", "resume"} {
		d.run("kvctl " + order)
		d.await("the report shows the "+order, func() bool {
			return d.report("serving").Placement.Paused == (order == "pause")
		})
	}
}

// A new cluster is at the highest level already. TestLevelIsRaised of kvctl begins lower.
func rollingUpgrade(d *drill) {
	level := fmt.Sprint("The feature level is ", cluster.MaxLevel)
	d.says(d.run("kvctl level max"), level)
	d.says(d.run("kvctl level"), level)
}

// cast returns a command for other nodes than n1, n2 and n3.
func cast(command string, ids []string) string {
	return strings.NewReplacer("n1", ids[0], "n2", ids[1], "n3", ids[2]).Replace(command)
}

func plannedFailover(d *drill) {
	d.run("kvctl status -wait healthy")
	handover := d.next("kvctl handover")
	d.await("the chosen replica leads", func() bool {
		before := d.report("serving").Groups[0]
		_, status := d.try(cast(handover, before.Members))
		after := d.report("serving").Groups[0]
		if status != 0 && after.Epoch == before.Epoch { // on a busy machine, primaries change
			d.Fatalf("%s: exit status %d", handover, status)
		}
		return status == 0 && after.Primary == before.Members[1]
	})
}

func unplannedFailover(d *drill) {
	dead := d.roles()[0]
	d.kill(dead)
	d.run("kvctl status -wait serving")
	d.checkData()
	d.start(dead)
	d.report("healthy")

	// n3 falls behind. Then n1 dies, and n2 keeps only its vote.
	d.stop("n3")
	d.await("n3 is out of sync", func() bool { return !nodeOf(d.report("serving"), "n3").InSync })
	d.kill("n1", "n2")
	d.lose("n2", "data")
	d.start("n2", "n3")
	status := d.next("kvctl status")
	d.until(status, 1, "No member in sync is there to take over")
	d.until(status, 1, "kvctl failover -force n3")
	d.says(d.run("kvctl failover"), "nothing was changed")
	d.says(d.run("kvctl failover"), "n3 leads")
	d.run("kvctl status -wait serving")
	d.start("n1")
	d.report("healthy")
}

func nodeOf(r kvhttp.ClusterReport, id string) kvhttp.ClusterNode {
	return r.Nodes[slices.IndexFunc(r.Nodes, func(n kvhttp.ClusterNode) bool { return n.ID == id })]
}

func quorumLostForAWhile(d *drill) {
	d.kill("n1", "n2")
	d.until(d.next("kvctl status"), 1, "Start n1 and n2")
	d.start("n1", "n2")
	d.run("kvctl status -wait serving")
}

func quorumLostForGood(d *drill) {
	d.report("healthy")
	d.kill("n1", "n2")
	d.lose("n1", "")
	d.lose("n2", "")
	for _, id := range []string{"n1", "n2"} { // they are started too early
		d.start(id)
		d.listens(id)
	}
	d.until("kvctl status", 1, "is lost for good")

	d.stop("n1", "n2", "n3", "n4")
	d.says(d.do(d.on("n3", d.next("kvctl verify"))), "The log ends in term")
	d.do(d.on("n3", d.next("kvctl recover")))
	remove := d.next("rm")
	for _, id := range []string{"n1", "n2", "n4"} {
		d.do(d.on(id, remove))
	}
	d.start("n3")
	d.until(d.next("kvctl voters"), 0, "Leader: n3")
	d.start("n1", "n2", "n4")
	d.run("kvctl status -wait healthy")
	d.report("settled")
	d.checkHosts(allPeers, allPeers)
}

// The tests of kvctl repair real damage. Here the command must leave a sound directory as it is.
func repairSoundDirectory(d *drill) {
	d.stop("n1")
	d.says(d.do(d.on("n1", d.next("kvctl repair"))), "no table file is damaged")
	d.start("n1")
	d.report("healthy")
}

func lostDisk(d *drill) {
	d.kill("n1")
	d.do(d.on("n1", d.next("mv")))
	d.start("n1")
	d.run("kvctl status -wait healthy")
	d.checkHosts(allPeers, allPeers)
}

func lostDiskOfNode(d *drill) {
	d.do("kvctl handover n2") // a node that has failed leads nothing
	d.says(d.run("kvctl reset"), "n2 has dropped its data")
	d.run("kvctl status -wait healthy")
	d.checkHosts(allPeers, allPeers)
}

func lostDiskOfVoter(d *drill) {
	d.stop("n3")
	d.do(d.on("n3", d.next("mv")))
	d.start("n3")
	d.run("kvctl status -wait healthy")
	d.checkHosts(allPeers, allPeers)
}

func backUp(d *drill) {
	d.run("kvctl backup")
	d.write()
	d.says(d.run("kvctl backup -since"), "1 incremental")
	d.do("rm -r monday") // the later one is complete by itself
}

func restore(d *drill) {
	d.keys = d.keys[:len(d.keys)-1] // follow has written that one after the backup
	d.running["n1"].put(d.ctx, d.T, "after the backup")

	d.run("kvctl verify")
	d.stop(peerIDs...)
	move := d.next("mv")
	for _, id := range peerIDs {
		d.do(d.on(id, move))
	}
	d.do(d.on("n1", d.next("kvctl restore")))
	prepare := d.next("kvctl restore")
	for _, id := range peerIDs[1:] {
		d.do(d.on(id, as(prepare, "n2", id)))
	}
	d.start("n3", "n2", "n1")
	d.run("kvctl status -wait settled")
	d.checkHosts(allPeers, allPeers)
	d.checkRestored()
}

// checkRestored fails unless the write after the backup is gone.
func (d *drill) checkRestored() {
	d.await("the write after the backup is gone", func() bool {
		answer, err := http.Get("http://" + d.running["n1"].http + "/kv/greeting")
		must(d.T, err)
		answer.Body.Close()
		return answer.StatusCode == http.StatusNotFound
	})
}

// The first certificates end within a week, so that there is a reason to replace them.
func issueCertificates(d *drill) {
	d.run("openssl")
	d.issue = d.next("for")
	d.do(strings.Replace(d.issue, "-days 365", "-days 7", 1))
}

func startWithCertificates(d *drill) {
	d.run("(umask")
	d.set("export KVCTL_TOKEN")
	d.stop(peerIDs...)
	for _, id := range peerIDs {
		d.services[id] += " -tls ."
	}
	d.start(peerIDs...)
	d.says(d.run("kvctl status -wait healthy"), "CERT UNTIL")
}

func replaceCertificates(d *drill) {
	status := d.next("kvctl status")
	d.until(status, 4, "The certificate of n1 expires")
	d.do(d.issue)
	d.until(status, 0, "CERT UNTIL")
}
