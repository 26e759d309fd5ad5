// Package vlog knows Badger's value logs as files: their names, which versions they hold, and when
// it pays to rewrite their live values. It also has the system call that frees their blocks.
package vlog
