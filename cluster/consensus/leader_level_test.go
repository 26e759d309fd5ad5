//go:build heavy

package consensus_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/feature"
)

func previousRelease(o *consensus.Options) { consensus.KnowsLevel(o, feature.Floor) }

// Three voters are upgraded one after the other. The feature level rises only by a command, and
// only when each of them, and each node, has said that it knows it.
func TestLevelRisesWhenAllVotersKnowIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), previousRelease)
		g.all()
		ctx, n := within(t, time.Hour), announce("a")
		raise := func() error {
			must(t, g.members["v1"].Know(ctx, n.Node.ID, n.Node.Incarnation, cluster.MaxLevel))
			_, err := g.members["v1"].Propose(ctx, cluster.SetLevel{Level: cluster.MaxLevel})
			return err
		}
		restart := func(id string, release func(*consensus.Options)) {
			g.shut(id)
			g.opts = release
			g.open(id)
			decide(t, g.members["v1"], n)
			settle()
		}
		decide(t, g.members["v1"], n)
		for _, id := range []string{"v1", "v2", "v3"} {
			if err := raise(); !errors.Is(err, cluster.ErrFeatureLevel) {
				t.Errorf("before %s is upgraded: %v", id, err)
			}
			restart(id, nil)
		}
		back := "v2"
		if g.leaderOf(t) == back {
			back = "v3"
		}
		restart(back, previousRelease)
		if err := raise(); !errors.Is(err, cluster.ErrFeatureLevel) {
			t.Errorf("after %s has gone back: %v", back, err)
		}
		restart(back, nil)
		if l := g.members["v1"].View().Level; l != feature.Floor {
			t.Errorf("the level has gone to %d by itself", l)
		}
		must(t, raise())
	})
}

func TestNewClusterBeginsAtTheLevelThatItsVotersKnow(t *testing.T) {
	for previous, want := range map[string]uint32{
		"": cluster.MaxLevel, "v1": feature.Floor, "v2": feature.Floor, "v3": feature.Floor,
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
				if o.ID == previous {
					previousRelease(o)
				}
			})
			g.all()
			v, err := g.members["v1"].Propose(within(t, time.Minute), announce("a"))
			if err != nil || v.Level != want || v.Version != 2 {
				t.Errorf("with the previous release on %q: %v, %v", previous, v, err)
			}
		})
	}
}
