// Package smoke tests the whole product once, without the build tag heavy: three processes on Badger,
// connected by TCP, with a table and a queue, of which the primary is killed. It contains only tests.
package smoke
