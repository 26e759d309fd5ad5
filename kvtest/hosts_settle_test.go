//go:build heavy

package kvtest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

func TestNothingChangesAfterSettle(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3, spread())
		for i, disturb := range []func(){
			func() {},
			func() { c.Kill(1) },
			func() { c.Start(1) },
			func() { c.Start(3); c.AddWorker() },
			func() { c.HangDisk(2); time.Sleep(5 * time.Second); c.Heal() },
		} {
			disturb()
			c.Settle()
			before := c.Node(0).View()
			time.Sleep(5 * time.Second)
			if v := c.Node(0).View(); roles(v) != roles(before) || v.Level != cluster.MaxLevel {
				t.Fatalf("step %d: the view went from %v to %v", i, before, v)
			}
		}
	})
}

func roles(v cluster.View) (text string) {
	for _, id := range v.GroupIDs() {
		g := v.Groups[id]
		text += fmt.Sprintln(g.Slots, g.Primary, len(g.Members), g.InSync())
	}
	return text
}
