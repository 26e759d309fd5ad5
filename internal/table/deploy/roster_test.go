//go:build heavy

package deploy

import (
	"fmt"
	"testing"
	"time"
)

func TestTheRosterStaysSmallAndForgetsNoNode(t *testing.T) {
	all, old, next := notes{now: time.Now()}, rosterEntry{Executable: "old"}, rosterEntry{}
	for i := range 3 * maxNodes {
		all.updateRoster(fmt.Sprint(i), []rosterEntry{old})
	}
	for i := range maxNodes + 1 {
		all.updateRoster(fmt.Sprint(i), []rosterEntry{next})
	}
	if got := all.roster.Programs; len(got) != 2 || len(got[0].Nodes) != 1 {
		t.Fatalf("got %v, want both programs, and one name for the old nodes that are left", got)
	}
	for range SilenceLimit/LookEvery + 1 {
		all.now = all.now.Add(LookEvery)
		all.updateRoster("0", []rosterEntry{next})
	}
	if len(all.roster.Programs) != 1 {
		t.Errorf("got %v after the old program's silence", all.roster.Programs)
	}
}

func TestAnOutageEndsNoProgram(t *testing.T) {
	programs := map[string][]rosterEntry{"old": {{Expires: "old"}}, "canary": {{Expires: "new"}}}
	for _, outage := range []time.Duration{SilenceLimit - time.Second, time.Hour} {
		for first := range programs {
			all := notes{now: time.Now(), roster: roster{Behind: "new"}}
			all.updateRoster("canary", programs["canary"])
			all.updateRoster("old", programs["old"])
			all.now = all.now.Add(LookEvery - time.Second)
			all.updateRoster(first, programs[first])
			all.now = all.now.Add(outage)
			all.updateRoster(first, programs[first])
			if len(all.roster.Programs) != 2 || all.roster.Behind != "new" {
				t.Errorf("got %+v when %s looks first after %v", all.roster, first, outage)
			}
		}
	}
}
