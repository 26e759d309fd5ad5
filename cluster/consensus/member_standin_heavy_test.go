//go:build heavy

package consensus

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestScenario66VotesMove(t *testing.T) {
	testkit.Slow(t)
	withElectorate(t, "abc", func(e *electorate) {
		e.settle("a", "abc") // it has nowhere to go
		e.start("def")
		e.settle("", "abc")
		e.settle("abc", "def") // the leader is among them
		e.start("g")           // it knows only peers, which have no votes
		e.settle("abc", "def")

		e.kill("d")
		if err := os.RemoveAll(filepath.Join(e.dir, "d")); err != nil {
			e.Fatal(err)
		}
		e.start("d")
		e.settle("abc", "def")

		e.settle("", "abc")
		e.kill("b")
		e.settle("b", "acd") // for the second time
		e.start("b")
		e.settle("b", "acd")
		e.settle("", "abc")
	})
}
