// Command runtests holds the parts of .ci/run that have to read Go source or the output of go test.
//
//	runtests changed       prints the files that differ from the commit in CI_BASE
//	runtests test ARG…     runs go test, and shows only what fails
//	runtests repeat ARG…   runs the new and changed tests of the present module many times
//
// A Go file in which only comments differ has not changed. The arguments are those of go test, and
// a flag must be joined to its value, as in -run=TestGet.
//
// No test gets a second try. Each adds a line to the file results, in the folder that CI_REPORTS
// names: the result, the seconds, the package and the name.
package main
