// Command runtests holds the parts of .ci/run that have to read Go source or the output of go test.
//
//	runtests test ARG…           runs go test, and shows only what fails
//	runtests heavy FLAG…         runs exactly the tests that the build tag heavy adds to those of
//	                             the last such call
//	runtests repeat COMMIT FLAG… runs the present module's tests that differ from those of a commit,
//	                             many times
//
// The arguments are those of go test, and a flag must be joined to its value, as in -run=TestGet.
//
// No test gets a second try. Each adds a line to the file results, in the folder that CI_REPORTS
// names: the result, the seconds, the package and the name.
package main
