// Package report defines the JSON of the status pages: [Report] for a node, and [ClusterReport]
// for a cluster. Package kvhttp makes the reports, and has an alias for each name here. A program
// that only reads the JSON can import this package alone: it needs only the standard library.
package report
