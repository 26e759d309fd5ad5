package cluster

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kvctl/console"
)

var (
	slotComma = regexp.MustCompile(`,\s+`)
	thousands = regexp.MustCompile(`\b[1-9]\d?,\d{3}\b`)
)

// typedSlots checks the slots of a command line, and returns them as the handler takes them.
func typedSlots(text string) (string, error) {
	if text == "all" || text == "unowned" {
		return text, nil
	}
	// "0-16,383" is a valid list, but whoever types it most likely means all slots.
	if joined := replaceThousands(text, ""); joined != text {
		return "", console.Usagef("the commas in %q could separate thousands or slots; write %s, "+
			"or %q for a list", text, joined, replaceThousands(text, ", "))
	}
	text = slotComma.ReplaceAllString(text, ",")
	if _, err := cluster.ParseSlotSet(text); err != nil {
		return "", console.Usagef("%w; write slots as 0-8191,9000", err)
	}
	return text, nil
}

// replaceThousands replaces each comma that could be a part of a slot's number, or of their count.
func replaceThousands(text, by string) string {
	return thousands.ReplaceAllStringFunc(text, func(number string) string {
		high, low, _ := strings.Cut(number, ",")
		if n, _ := strconv.Atoi(high + low); n > cluster.NumSlots {
			return number
		}
		return high + by + low
	})
}
