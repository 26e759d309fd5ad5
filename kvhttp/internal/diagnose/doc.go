// Package diagnose judges a node and its cluster: what is wrong, whether it passes by itself, and
// what to do. [Report] and [Summarize] work on a [Snapshot] of one node. [Survey] asks all nodes,
// and [ClusterReport] judges their answers. The package knows neither HTTP nor HTML.
package diagnose
