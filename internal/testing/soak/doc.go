// Package soak runs a long mixed load of tables, jobs, watches and expiry, and checks that the heap
// stays steady.
package soak
