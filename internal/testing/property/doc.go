// Package property runs the property tests of package rapid with a seed from package testseed.
// By itself, rapid would draw a new seed in each run.
package property
