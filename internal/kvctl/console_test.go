//go:build heavy

package kvctl

import (
	"os"
	"strings"
	"testing"

	"github.com/hessonite/kv"
)

// A script may send the results there, only to learn the exit status.
func TestTheNullDeviceIsNoTerminal(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
		d.must(err)
		defer null.Close()
		d.hire(n, d.staff(n, "staff"), "red", 1)
		var errs strings.Builder
		line := strings.Fields("scan -csv -exact kvtable/staff/")
		if status := runLine(d.Context(), d.console(nil, null, &errs), line); status != 0 {
			t.Errorf("exit status %d: %s", status, &errs)
		}
	})
}
