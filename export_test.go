package kv

import (
	"time"

	"github.com/hessonite/kv/internal/clock"
)

// SetStep lets a test act, or fail, at the steps of a replica's attempt.
func SetStep(o *Options, f func(step string) error) { o.test.Node.Step = f }

// SetWall gives a node a wall clock of its own.
func SetWall(o *Options, f func() time.Time) { o.test.Node.Wall = f }

// SetClock gives a node a clock of its own, for leases and for the age of what it answers.
func SetClock(o *Options, c clock.Clock) { o.test.Clock = c }
