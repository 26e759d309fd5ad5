//go:build heavy

package diagnose

import (
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
)

func TestVerdictInAUsersWords(t *testing.T) {
	type c = *clusterCase
	backup := func(failure string, last time.Time) func(c) {
		return func(c c) {
			c.b.Archive = &survey.Archive{Name: "main", LastCut: last, Age: 7 * time.Second,
				WarnAfter: time.Minute, Failure: failure}
		}
	}
	const denied = "put data/1: open /mnt/x: permission denied\nput data/2: gone"
	for want, spoil := range map[string]func(c){
		`^ok Reads and writes work\. 2, all in sync\. none\. No host`: func(c) {},
		`^ok .* the last good one is 7 s old\.$`:                      backup("", time.Now()),
		`^ok .* 7 s old\. The last attempt has failed: no quorum\.$`: backup("cut: no quorum",
			time.Now()),
		`^watch .*but the backup fails\..* none yet\..*: no space\.$`: backup("no space",
			time.Time{}),
		`^watch .*but the backup fails\..*: permission denied\.$`: backup(denied, time.Now()),
		`^act Reads and writes fail, because b and c are down\. 1 of 2 is up.* not known`: c.
			loseQuorum,
		`^watch .*work, but b is down\. 1 of 2 is up and in sync\.`: func(c c) {
			c.b = survey.Answer{Err: os.ErrClosed}
		},
		`^act Reads work, but writes fail, because the disk of a is full\.`: func(c c) {
			c.a.DiskFull = true
		},
		`^act Reads and writes fail for about 25 % of the keys, because no group`: func(c c) {
			c.g.Slots = cluster.Slots(0, 12287)
		},
		`^busy .*work, but a and b are not ready\..* not known until`: func(c c) {
			c.a.Plan.PartPending, c.b.Plan.PartPending = "x", "x"
		},
		`^act Waiting for b and c\. A new cluster needs all three\.`: func(c c) {
			c.loseQuorum()
			c.View.Version = 0
		},
	} {
		state := newClusterCase()
		spoil(state)
		r := state.report()
		got := fmt.Sprintf("%s %s %s %s", r.Verdict, r.Text, r.CopiesText, r.BackupText)
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
