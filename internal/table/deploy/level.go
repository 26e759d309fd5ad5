package deploy

import (
	"context"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// raiseLevel asks the host to go to the highest feature level at once, for some pending work, such
// as "the migration x of the table y". It reports whether that has happened. Only a lone host and a
// cluster that has skipped a release agree: see kvhost.Options.RaiseLevelAfter.
func raiseLevel(ctx context.Context, n *kv.Node, pending string) bool {
	raise := hook.HostOf(n).RaiseLevel
	return raise != nil && raise(ctx, pending)
}
