// Package rawqueue is the stored form of a job queue, without the Go types of its values: the keys,
// and each step that takes a job from one state to the next. Package kvqueue, kvctl and the status
// pages all go through it. docs/reference/formats.md describes the format, and
// docs/internals/jobs.md the design.
//
// A job has exactly one key at a time, which says whether it waits, runs, is dead or has finished.
// Each step is a part of the caller's transaction, and goes by that transaction's time. The package
// starts no goroutine, and calls no code of the user's.
package rawqueue
