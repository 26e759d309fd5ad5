// Package request defines what a caller can ask of a node: operations, the options of reads, writes
// and scans, their limits, and their encoding for forwarding. Packages read and write carry them
// out.
package request
