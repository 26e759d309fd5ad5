package guard

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestOtherBadgerIsNoticed(t *testing.T) {
	mod, err := os.ReadFile("../../../../go.mod")
	if err != nil || !strings.Contains(string(mod), badgerModule+" "+badgerRelease+"\n") {
		t.Errorf("go.mod has another Badger than %s: %v", badgerRelease, err)
	}
	for dep, want := range map[*debug.Module]bool{
		{Path: badgerModule, Version: badgerRelease}:                           false,
		{Path: badgerModule, Version: "v4.0.0"}:                                true,
		{Path: badgerModule, Version: badgerRelease, Replace: &debug.Module{}}: true,
	} {
		if got := hasOtherBadger(&debug.BuildInfo{Deps: []*debug.Module{dep}}); got != want {
			t.Errorf("%+v is another one: %v", dep, got)
		}
	}
}
