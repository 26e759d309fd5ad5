// Package jobs has kvctl's commands on queues: queues, and those that begin with jobs.
//
// It reads the keys of queues, also in a backup, and decodes them with internal/rawqueue. It writes
// none itself: a host makes each change, by the rules of the queue. Of kvctl's commands, it imports
// only data.
package jobs
