// Package scratch copies a database, so that kvctl can open it without changing the original.
package scratch
