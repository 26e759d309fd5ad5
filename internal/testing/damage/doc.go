// Package damage damages files as a bad disk would, for tests.
package damage
