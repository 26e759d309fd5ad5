package kvhost

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/survey"
)

// This file carries out Options.RaiseLevelAfter. Each peer keeps a clock of its own, in memory. So
// the restart of any host starts all clocks anew, and a change of leader none.

// raiseLevel raises the feature level once nothing has stood against that for RaiseLevelAfter.
func (h *Host) raiseLevel() {
	defer h.upgrade.Store(nil)
	pause := min(max(h.cfg.RaiseLevelAfter/10, time.Second), 10*time.Second)
	var last survey.Result
	var due time.Time // zero while something stands against it
	for asked := time.Now(); sleep(h.life, pause); {
		v := h.coord.View()
		if v.Level >= cluster.MaxLevel {
			return
		}
		if !announced(v, h.node.Status()) { // the level in an older view says nothing
			due = time.Time{}
			continue
		}
		began := time.Now()
		r, err := hook.NodeOf(h.node).Survey(h.life) // each question has a deadline
		if err != nil || r.View.Level >= cluster.MaxLevel {
			return
		}
		why := againstRaising(r, last, time.Since(asked))
		last, asked = r, began
		switch {
		case why != "":
			due = time.Time{}
			h.noteUpgrade("the feature level waits: " + why)
		case due.IsZero():
			due = r.At.Add(h.cfg.RaiseLevelAfter)
			h.noteUpgrade(fmt.Sprintf("the feature level rises from %d to %d after %s; "+
				"until then hosts can run %s, but no release before that",
				r.View.Level, cluster.MaxLevel, due.UTC().Format(time.RFC3339), feature.FloorRelease))
		case !began.Before(due):
			if err := h.proposeLevel(); err != nil {
				h.noteUpgrade("the feature level waits: " + err.Error())
				continue
			}
			h.cfg.Logger.Info("the feature level has risen, and the older release is refused",
				"feature_level", cluster.MaxLevel)
			return
		}
	}
}

func (h *Host) proposeLevel() error {
	ctx, cancel := context.WithTimeout(h.life, h.stretch(askTimeout))
	defer cancel()
	_, err := h.coord.Propose(ctx, cluster.SetLevel{Level: cluster.MaxLevel})
	return err
}

// againstRaising returns what starts the clock anew, or "". The last survey began that long ago.
func againstRaising(r, last survey.Result, ago time.Duration) string {
	ids := slices.Sorted(maps.Keys(r.Answers))
	for _, id := range ids {
		a, host := r.Answers[id], id.Host()
		before, known := last.Answers[id]
		switch {
		case a.Err != nil:
			return fmt.Sprintf("host %q does not answer", host)
		case a.MaxLevel < cluster.MaxLevel:
			return fmt.Sprintf("host %q runs an older release", host)
		// It may have run another release in between. Further nodes come and go with their copies.
		case known && string(id) == host && before.Incarnation != a.Incarnation:
			return fmt.Sprintf("host %q has just come back", host)
		}
	}
	if r.Quorum != nil {
		for _, voter := range r.Quorum.Voters {
			if !voter.Answers {
				return fmt.Sprintf("host %q does not answer", voter.ID)
			}
		}
	}
	for _, id := range ids {
		if a := r.Answers[id]; a.OlderCaller != "" && a.OlderAge <= ago {
			return fmt.Sprintf("%q makes requests with an older release", a.OlderCaller)
		}
	}
	return ""
}

// noteUpgrade sets Status.Upgrade, and logs it if it has changed.
func (h *Host) noteUpgrade(text string) {
	if old := h.upgrade.Swap(&text); (old == nil || *old != text) && h.life.Err() == nil {
		h.cfg.Logger.Info("an upgrade is under way", "state", text)
	}
}

// upgradeState returns Status.Upgrade.
func (h *Host) upgradeState() string {
	if text := h.upgrade.Load(); text != nil && h.coord.View().Level < cluster.MaxLevel {
		return *text
	}
	return ""
}

// raiseLevelNow raises the feature level for work of a table that needs it, and reports whether it
// has risen. It does so only on a lone host, and in a cluster that has skipped a release. Such a
// service may have no operator, and its next release may require that work.
func (h *Host) raiseLevelNow(ctx context.Context, pending string) bool {
	if h.cfg.RaiseLevelAfter < 0 || (!h.cfg.alone && !h.cfg.wasBelowFloor) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, h.stretch(askTimeout))
	defer cancel()
	// The coordinator refuses until each node has told it that it knows the level.
	for h.coord.View().Level < cluster.MaxLevel {
		_, err := h.coord.Propose(ctx, cluster.SetLevel{Level: cluster.MaxLevel})
		if err == nil {
			h.cfg.Logger.Warn("the feature level has risen for pending work, and the older release "+
				"is refused", "feature_level", cluster.MaxLevel, "work", pending)
			break
		}
		if !h.cfg.alone || !sleep(ctx, readyPoll) {
			return false
		}
	}
	for h.node.View().Level < cluster.MaxLevel {
		if !sleep(ctx, readyPoll) {
			return false
		}
	}
	return true
}
