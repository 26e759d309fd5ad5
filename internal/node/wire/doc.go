// Package wire is what nodes say to each other: the names of their protocols, the messages of a
// replication link, and the fields that several protocols share, such as errors and versions.
//
// The release before this one reads these bytes. The golden files of package node pin them.
package wire
