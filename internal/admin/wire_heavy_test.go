//go:build heavy

package admin

import (
	"os/exec"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestQuoteMakesOneWord(t *testing.T) {
	testkit.RealTime(t)
	for _, word := range []string{"", "n1", "#2", "a b", "it's", `a\'b`, "a$HOME.b", "*", "~"} {
		out, err := exec.Command("sh", "-c", "printf '<%s>' "+Quote(word)).Output()
		if err != nil || string(out) != "<"+word+">" {
			t.Errorf("%q became %s: %v", word, out, err)
		}
	}
}
