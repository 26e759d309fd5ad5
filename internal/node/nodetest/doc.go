// Package nodetest tests the parts of a node on whole hosts. It contains only tests.
//
// They import kvtest, and so nearly all packages. If they stood beside the tests of a part, go test
// would compile all those packages again for that part.
package nodetest
