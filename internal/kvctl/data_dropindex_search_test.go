//go:build heavy

package kvctl

import (
	"strings"
	"testing"

	"github.com/hessonite/kv"
)

func TestDropIndexTakesTheNameOfASearch(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		d.openTicket(n, d.helpDesk(n, true), "red", 3)
		d.prints("count kvtable/tickets/i/words", "3\n")
		d.kvctl("tables tickets", 0, "tickets words search ready")
		d.kvctl("drop-index -yes tickets words", 0, "This removes the search words from")
		if out := d.kvctl("tables tickets", 0); strings.Contains(out, "words") {
			t.Error("the dropped search is still listed")
		}
		d.prints("count kvtable/tickets/i/words", "0\n")
	})
}
