// Command runtests holds the parts of .ci/run that have to read Go source or the output of go test.
//
//	runtests changed       prints the files that differ from the commit in CI_BASE
//	runtests test ARG…     runs go test, and shows only what fails
//	runtests repeat ARG…   runs the new and changed tests of the present module many times
//
// A Go file in which only comments differ has not changed. The arguments are those of go test, and
// a flag must be joined to its value, as in -run=TestGet.
//
// If a test fails and its file has not changed, the command test runs it three more times. If those
// runs pass, the command succeeds, and adds the first failure to the file faults. There are no
// further tries without CI_BASE, nor for the failures that function isFinal describes.
//
// The files faults and results are in the folder that CI_REPORTS names. The file results gets a
// line for each test: the result, the seconds, the package and the name.
package main
