// Package uplink is what a member knows of its primary: whether its link is up, which commit point
// it has heard of, and how current its own data is. Reads at a replica wait here.
//
// The replica's end of a sync reports to it. Nothing here sends or receives.
package uplink
