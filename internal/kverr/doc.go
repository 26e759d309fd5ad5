// Package kverr holds the errors of a node. Package kv exports the sentinels under the same names.
// The others tell one part of a node why another part has refused a request.
package kverr
