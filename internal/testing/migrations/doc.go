// Package migrations plays the releases of a service whose table has migrations, in virtual time:
// rollbacks, tools, fences, an operator's decisions, and the upgrade from v0.9. Each test of a
// refusal or a wait then does what the message says.
//
// The tests of a migration's pass are in package kvtable, and those of kvctl's output in package
// kvctl.
package migrations
