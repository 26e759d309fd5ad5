// Package vlog deals with the files of Badger's value log. It reads their entries, writes the logs
// of a build, keeps a ledger of the files, and chooses those that are worth cleaning.
package vlog
