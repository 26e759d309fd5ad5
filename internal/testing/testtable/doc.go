// Package testtable declares and fills tables for the tests of the packages below internal/table.
// Those cannot import kvtable, which imports them.
package testtable
