package diagnose

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// This file tells how far long tasks have got. They are no work of the report, because a script
// that waits for a settled cluster must not wait for them.

// indexBuild is what all processes together say about the build of one index.
type indexBuild struct {
	survey.Progress
	hosts []cluster.NodeID
}

// noteIndexBuilds adds a notice for each index that is being built. Several processes may take
// turns at one build.
func (c *reportBuilder) noteIndexBuilds() {
	var builds []*indexBuild
	byName := map[[2]string]*indexBuild{}
	for _, id := range c.ids {
		for _, p := range c.Answers[id].Progress {
			if p.Kind != survey.IndexBuild {
				continue
			}
			name := [2]string{p.Name, p.Index}
			if b := byName[name]; b != nil {
				b.add(id, p)
				continue
			}
			byName[name] = &indexBuild{p, []cluster.NodeID{id}}
			builds = append(builds, byName[name])
		}
	}
	for _, b := range builds {
		left := ""
		if b.Left >= 0 {
			left = ", with about " + words.Number(b.Left) + " to go"
		}
		c.note("index_build", b.hosts, "The index %s of the table %s is being built on %s. The "+
			"build has passed %s%s.", b.Index, b.Name, c.list(b.hosts),
			words.Count(int(b.Done), "record"), left)
	}
}

func (b *indexBuild) add(host cluster.NodeID, p survey.Progress) {
	b.hosts = append(b.hosts, host)
	b.Done += p.Done
	if p.Left >= 0 && (b.Left < 0 || p.Left < b.Left) { // the lowest number is the latest
		b.Left = p.Left
	}
}

// fullBackupText says how far a full backup to an archive has got, in a sentence that follows
// another one. It returns "" if none is being made.
func (c *reportBuilder) fullBackupText(archive string) string {
	var total int64
	for _, g := range c.groups {
		total += c.Answers[g.Primary.Node].Bytes
	}
	for _, id := range c.ids {
		for _, p := range c.Answers[id].Progress {
			if p.Kind == survey.FullBackup && p.Name == archive {
				return fmt.Sprintf(" %s is making a full backup, and has read %s of about %s.",
					id, words.Bytes(p.Done), words.Bytes(max(total, p.Done)))
			}
		}
	}
	return ""
}
