// Package synctest passes on testing/synctest.
package synctest
