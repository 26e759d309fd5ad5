//go:build heavy

package isolation

import (
	"fmt"
	"strings"
)

// parse reads a list of calls, such as "r:x w:y, scan:xz". The words of a call are:
//
//	r:KEYS      a Get or GetMany of a run       w:KEYS   a Set of each key
//	scan:KEYS   a scan of these keys            d:KEYS   a Delete of each key
//	head:KEYS   its first page in each group    if:KEYS  conditions of a batch
//	get:KEY     a linearizable Get              cut:xyz  a snapshot
//	plain:KEY   a default Get in a function
func parse(list string) (calls []call) {
	for name := range strings.SplitSeq(list, ",") {
		c := call{name: strings.TrimSpace(name)}
		for word := range strings.FieldsSeq(name) {
			verb, letters, _ := strings.Cut(word, ":")
			var k keys
			for _, letter := range letters {
				k |= 1 << (letter - 'x')
			}
			c.add(verb, k)
		}
		calls = append(calls, c)
	}
	return calls
}

func (c *call) add(verb string, k keys) {
	switch verb {
	case "r", "scan", "head":
		c.reads = append(c.reads, read{keys: k, scan: verb != "r", limit: verb == "head"})
	case "plain":
		c.reads = append(c.reads, read{keys: k, plain: true})
	case "get":
		c.kind, c.reads = get, []read{{keys: k}}
	case "cut":
		c.kind, c.reads = snapshot, []read{{keys: k}}
	case "if":
		c.kind, c.conditions = batch, k
	case "w":
		c.sets = k
	case "d":
		c.deletes = k
	default:
		panic(fmt.Sprintf("a call cannot %q", verb))
	}
}

// mixes returns each choice of n calls from a menu. A call may be chosen several times.
func mixes(menu []call, n int) (all [][]call) {
	if n == 0 {
		return [][]call{nil}
	}
	for i, c := range menu {
		for _, rest := range mixes(menu[i:], n-1) {
			all = append(all, append([]call{c}, rest...))
		}
	}
	return all
}

func names(calls []call) string {
	var list []string
	for _, c := range calls {
		list = append(list, c.name)
	}
	return strings.Join(list, ", ")
}
