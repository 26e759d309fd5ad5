//go:build heavy

package node

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
)

// A hand-over that is known to be cancelled does not say that its outcome is unknown, whatever was
// thought before.
func TestCancelledHandOverIsNotUnconfirmed(t *testing.T) {
	unavailable := kverr.Both(kverr.Both(kverr.ErrUnconfirmed, kverr.ErrNoQuorum),
		cluster.ErrUnavailable)
	for _, c := range []struct{ err, want error }{
		{unavailable, kverr.ErrNoQuorum}, {kverr.Both(kverr.ErrUnconfirmed, context.Canceled),
			context.Canceled},
		{errors.Join(kverr.ErrUnconfirmed, kverr.ErrFenced), kverr.ErrFenced},
		{kverr.ErrUnconfirmed, kverr.ErrConflict},
		{kverr.Both(kverr.ErrUnconfirmed, cluster.ErrAlive), kverr.ErrConflict},
	} {
		err := notHappened(c.err)
		if errors.Is(err, kverr.ErrUnconfirmed) || !errors.Is(err, c.want) ||
			strings.Contains(err.Error(), kverr.ErrUnconfirmed.Error()) {
			t.Errorf("%v becomes %v", c.err, err)
		}
	}
}
