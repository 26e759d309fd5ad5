//go:build heavy

package kvhost

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestRecommendedFillsOnlyWhatIsUnset(t *testing.T) {
	worker := Options{Cluster: "c", ID: "a", Peers: []string{"a=127.0.0.1:1"}}
	peer := worker
	peer.Dir, worker.ID = "unused", "w"
	for _, o := range []Options{worker, peer} {
		if _, err := newConfig(Recommended(o)); err != nil {
			t.Errorf("host %s: %v", o.ID, err)
		}
	}
	if got := Recommended(peer); got.RaiseLevelAfter != time.Hour {
		t.Errorf("got %+v", got)
	}
	peer.RaiseLevelAfter = time.Minute
	if got := Recommended(peer); got.RaiseLevelAfter != time.Minute {
		t.Errorf("got %+v, want the option that was set", got)
	}
}

func TestANegativeTimeLeavesTheLevelToAnOperator(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(c *hosts) {
		c.upgraded("97ee58f1", Recommended(Options{Dir: "d", RaiseLevelAfter: -1}).RaiseLevelAfter)
		c.levelAfter(15*time.Second, feature.Floor, "") // no clock runs
	})
}

func TestAHostLogsToSlog(t *testing.T) {
	var log strings.Builder
	o := Options{Cluster: "c", Peers: []string{"a=127.0.0.1:1"},
		Log: slog.New(slog.NewTextHandler(&log, nil))}
	c, err := newConfig(o)
	if c.Logger.Info("hello"); err != nil || !strings.Contains(log.String(), "msg=hello") {
		t.Errorf("got the log %q, %v", &log, err)
	}
	o.Logger = hclog.NewNullLogger()
	if _, err := newConfig(o); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("two loggers: got %v, want ErrInvalid", err)
	}
}
