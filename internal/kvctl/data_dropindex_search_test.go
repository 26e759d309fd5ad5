package kvctl

import (
	"testing"

	"github.com/hessonite/kv"
)

func TestDropIndexTakesTheNameOfASearch(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		d.openTicket(n, d.helpDesk(n, true), "red", 3)
		d.prints("count kvtable/tickets/i/words", "3\n")
		d.kvctl("drop-index -yes tickets words", 0, "This removes words.rules-2 from")
		d.prints("count kvtable/tickets/i/words", "0\n")
	})
}
