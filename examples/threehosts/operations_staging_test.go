//go:build openssl

package main

import (
	"path/filepath"
	"testing"

	"github.com/hessonite/kv/internal/testing/dircopy"
)

// An operator makes copies of a running cluster, as backup.md says.
func TestOperationsOnStaging(t *testing.T) {
	t.Parallel()
	first := readRunbook(t, "../../docs/running.md")
	page := readSections(t, "../../docs/tasks/backup.md", func(title string) bool {
		return title == "Staging copy"
	})
	procedures := []procedure{
		{"From a backup", copyFromBackup},
		{"From the directory of one host", copyFromDirectory},
	}
	page.checkCoverage(t, headings(map[string][]procedure{"": procedures}))
	d := newDrill(t, installPrograms(t))
	d.follow(first, procedure{"Three hosts", threeHosts})
	d.follow(first, procedure{"Connect kvctl", connectKvctl})
	for _, p := range procedures {
		d.follow(page, p)
	}
}

// The copies run on the machines n7 and n8.

func copyFromBackup(d *drill) {
	d.run("kvctl backup")
	original := d.enterCopy()
	d.do(d.on("n7", d.next("kvctl restore")))
	d.services["n7"] = d.next("threehosts")
	d.start("n7")
	d.run("kvctl status")
	d.run("kvctl jobs resume")
	d.checkCopy("n7", original)
}

func copyFromDirectory(d *drill) {
	d.report("healthy")
	d.stop("n3")
	must(d.T, dircopy.Copy(filepath.Join(d.dir, "n3"), filepath.Join(d.dir, "n8")))
	d.start("n3")
	d.do(d.on("n8", d.next("kvctl recover")))
	d.do(d.on("n8", d.next("touch")))
	original := d.enterCopy()
	d.services["n8"] = d.next("threehosts")
	d.start("n8")
	force := d.next("kvctl failover")
	d.await("the copy serves", func() bool {
		_, status := d.try("kvctl status -addr http://10.0.0.8:8001 -wait serving -timeout 3s")
		if status != 0 {
			d.try(force)
		}
		return status == 0
	})
	d.run("kvctl status")
	d.checkCopy("n8", original)
}

// enterCopy sets the copy's variables, and returns those of the original.
func (d *drill) enterCopy() (original []string) {
	original = d.variables
	d.run("(umask")
	d.set("export HESSONITE_SECRET")
	d.set("staging")
	return original
}

// checkCopy fails unless a copy has all data, and takes writes that the original does not see. It
// stops the copy.
func (d *drill) checkCopy(id string, original []string) {
	d.variables = original
	d.checkData()
	d.running[id].ask(d.ctx, d.T, "PUT", d.keys[0], "staging")
	d.stop("n3")
	d.start("n3")
	d.report("healthy")
	d.stop(id)
	d.checkHosts(allPeers, allPeers)
}
