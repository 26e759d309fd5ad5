// Package lint tests the repository itself: the direction of imports, what code and tests may not
// contain, and whether the documentation fits the code. Its tests run in the root folder of the
// module.
package lint
