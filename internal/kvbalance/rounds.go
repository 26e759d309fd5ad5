package kvbalance

import "sync/atomic"

// Round is the outcome of one round of Run: the plan for the whole cluster, which is empty when
// nothing is left to do, and the errors of this host's steps.
type Round struct {
	Steps []Step
	Err   error
}

// Rounds keeps the last Round. It has no exported member, so a kvhost.Host embeds it without adding
// to its API, and package kvtest can still see what a host plans.
type Rounds struct{ last atomic.Pointer[Round] }

func (r *Rounds) lastRound() *atomic.Pointer[Round] { return &r.last }

// keeper is what embeds Rounds.
type keeper interface{ lastRound() *atomic.Pointer[Round] }

// NoteRound records a round.
func NoteRound(k keeper, r Round) { k.lastRound().Store(&r) }

// LastRound returns the last round, or nil before the first. The caller must not change it.
func LastRound(k keeper) *Round { return k.lastRound().Load() }
