// Package testproc starts and kills the child processes of tests.
package testproc
