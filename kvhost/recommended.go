package kvhost

import (
	"cmp"
	"time"

	"github.com/hessonite/kv"
)

// Recommended returns o with the options that a host should have in production. They cannot be the
// defaults, because they would change what existing programs do.
//
//   - WaitForAllPeers: peers that have lost their disks never found a second cluster. So the very
//     first start needs all peers.
//   - RaiseLevelAfter of an hour: an upgrade becomes final by itself.
//   - Node.Sync of kv.SyncAlways: writes survive a loss of power on all hosts.
//
// Options that o sets stay as they are. To turn one of the three off, change the result. A host
// without Dir needs none of them, so call Recommended when o has its Dir.
func Recommended(o Options) Options {
	if o.Dir != "" {
		o.WaitForAllPeers = true
		o.RaiseLevelAfter = cmp.Or(o.RaiseLevelAfter, time.Hour)
		o.Node.Sync = cmp.Or(o.Node.Sync, kv.SyncAlways)
	}
	return o
}
