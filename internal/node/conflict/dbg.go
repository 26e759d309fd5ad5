package conflict

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
)

var dbgLong, dbgSilent, dbgRest atomic.Int64
var dbgEnv = os.Getenv("DBG")

func dbg(s string) bool { return strings.Contains(dbgEnv, s) }
func Dbg(s string) bool { return dbg(s) }
func dbgPrint(b *BusyKeys) {
	if dbg("print") {
		fmt.Fprintln(os.Stderr, "long", dbgLong.Load(), "silent", dbgSilent.Load(), "rest", dbgRest.Load(), "keys", len(b.keys))
	}
}
