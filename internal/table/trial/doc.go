// Package trial makes the start of a service take effect as a whole, or not at all.
//
// The Prepare of a table may establish something that refuses the release before, such as a unique
// index. If a later part fails, that release must be able to start again. So a host puts a Set into
// the context with which it prepares its parts. Each table adds a Step to it, and the host accepts
// them all once the service is complete, or takes them all back.
package trial
