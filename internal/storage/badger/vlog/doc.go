// Package vlog deals with the files of Badger's value log. It reads their entries, keeps a ledger
// of the files, and chooses those that are worth cleaning.
package vlog
