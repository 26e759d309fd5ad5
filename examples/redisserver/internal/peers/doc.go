// Package peers is what the servers of a cluster tell each other beside the library: their client
// addresses, whether they are up, and who votes. It also asks the seeds of -join.
package peers
