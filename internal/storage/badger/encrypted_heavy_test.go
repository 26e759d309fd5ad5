//go:build heavy

package badger

import (
	"bytes"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// The tests of kills, lost power and damage run again, in a process in which each store has a key.
func TestCrashesAndDamageWithAKey(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	tests := "^Test(PowerLost(With|After)|CrashesAtRandom|DamageIn|FlippedBit|WrongHeader)"
	if testkit.BySize(false, false, true) {
		tests += "|^Test(PowerLost|CrashAtEach|Kill|Damage|EmptyLogs|Suite|Build|Fault|Tail|" +
			"Renew|RoomOf|Scrub|OpenTakes|Deleted|Intents)"
	}
	// At full size these are most of the package's work, so the child gets the time that this
	// process has left. It gives up a little earlier, so that its stacks reach the report.
	timeout := 30 * time.Minute
	if deadline, ok := t.Deadline(); ok && testkit.BySize(false, false, true) {
		timeout = time.Until(deadline) / 100 * 95
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.timeout="+timeout.String(),
		"-test.v", "-test.run", tests, "-test.skip", "Rekey")
	cmd.Env = append(os.Environ(), keyedEnv+"=1")
	out, err := cmd.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("--- PASS: TestDamageInAnyFile")) {
		t.Fatalf("%v\n%s", err, out)
	}
}
