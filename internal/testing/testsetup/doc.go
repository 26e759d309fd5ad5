// Package testsetup prepares a test process that opens thousands of stores and voters.
package testsetup
