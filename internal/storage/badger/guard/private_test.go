package guard

import (
	"os"
	"strings"
	"testing"
)

func TestBadgerIsTheKnownRelease(t *testing.T) {
	mod, err := os.ReadFile("../../../../go.mod")
	if err != nil || !strings.Contains(string(mod), badgerModule+" "+badgerRelease+"\n") {
		t.Errorf("check Memtable and ValueFlush against Badger's source, and raise "+
			"badgerRelease (%v)", err)
	}
}
