//go:build heavy

package deploy

import (
	"testing"
	"time"
)

func TestTheEndOfABuildWithExpiresMakesOthersCheckAgain(t *testing.T) {
	own, canary := build{Program: "own"}, build{Program: "canary", Expires: true}
	all := notes{now: time.Now(), checks: checks{Builds: []build{own, canary}}}
	if got := all.registerBuild(own); !got.Doubted.Equal(all.now) {
		t.Errorf("got %+v, although the two share no index", got)
	}
}
