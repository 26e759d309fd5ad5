// Package example shows how a program without kvhost opens the nodes of a cluster, and how it joins,
// hands over, repairs and observes them. It contains only examples.
package example
