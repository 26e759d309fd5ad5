// Package deployments tests the rules for deploying tables with separate executables, in real time.
// Each is a copy of the test binary with other bytes, which makes it another build, and with
// another path of its main package, which makes it another program. The tests of package kvtable
// have the cases that take minutes, in virtual time.
package deployments
