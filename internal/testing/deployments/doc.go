// Package deployments tests the rules for deploying tables with separate executables, in real time.
// Each is a copy of the test binary with other bytes, which makes it another build, and with
// another path of its main package, which makes it another program. Cases that take minutes run in
// virtual time, here and in package kvtable. There, each declaration of a table is a build.
package deployments
