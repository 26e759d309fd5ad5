// Package testnode opens the inner node for the tests of its parts, below the public API.
package testnode
